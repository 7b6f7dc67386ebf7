// Package front has what the servers in Go share: the protocol of line_client.py, and the data.
package front

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	Dir     = "/var/lib/store"
	Timeout = 2 * time.Second
)

// ErrRefused marks errors after which a request has certainly had no effect.
var ErrRefused = errors.New("refused")

// Refuse marks an error with ErrRefused.
func Refuse(cause error) error { return fmt.Errorf("%w %v", ErrRefused, cause) }

// Arguments returns the name of this member and those of the first members.
func Arguments() (string, []string) {
	Check(os.MkdirAll(Dir, 0o700))
	return os.Args[1], strings.Split(os.Args[2], ",")
}

// ID returns the number in a member's name: 2 for "m2".
func ID(name string) uint64 { return Must(strconv.ParseUint(name[1:], 10, 64)) }

// Check ends the program if there is an error.
func Check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// Must returns the value, or ends the program if there is an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Serve answers requests; handle gets the first word of each, and the rest.
func Serve(handle func(verb, rest string) (string, error)) {
	listener := Must(net.Listen("tcp", ":8000"))
	for {
		go func(connection net.Conn) {
			defer connection.Close()
			for lines := bufio.NewReader(connection); ; {
				line, err := lines.ReadString('\n')
				if err != nil {
					return
				}
				verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
				switch value, err := handle(verb, rest); {
				case err == nil:
					fmt.Fprintln(connection, "ok", value)
				case errors.Is(err, ErrRefused):
					fmt.Fprintln(connection, err)
				default:
					fmt.Fprintln(connection, "unknown", err)
				}
			}
		}(Must(listener.Accept()))
	}
}

// Values is the state machine.
type Values struct {
	mutex  sync.Mutex
	values map[string]string
}

// Get returns the value of a key; it is empty if there is none.
func (v *Values) Get(key string) string {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	return v.values[key]
}

// Set applies a command, which is a key and a value.
func (v *Values) Set(command []byte) {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	if v.values == nil {
		v.values = map[string]string{}
	}
	key, value, _ := strings.Cut(string(command), " ")
	v.values[key] = value
}

// Save returns a snapshot.
func (v *Values) Save() []byte {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	return Must(json.Marshal(v.values))
}

// Load replaces all values by those of a snapshot.
func (v *Values) Load(snapshot []byte) error {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	v.values = nil
	return json.Unmarshal(snapshot, &v.values)
}
