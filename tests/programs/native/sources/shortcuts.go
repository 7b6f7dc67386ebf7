// Sends bytes over a connection, and prints whether the tracer has patched its system calls.
package main

import (
	"bytes"
	"debug/elf"
	"fmt"
	"io"
	"net"
	"unsafe"
)

func main() {
	listener, _ := net.Listen("tcp", "127.0.0.1:0")
	client, _ := net.Dial("tcp", listener.Addr().String())
	server, _ := listener.Accept()
	word := make([]byte, 4)
	for i := 0; i < 10; i++ {
		fmt.Fprintf(client, "%04d", i)
		io.ReadFull(server, word)
	}
	file, _ := elf.Open("/proc/self/exe")
	text := file.Section(".text")
	onDisk, _ := text.Data()
	inMemory := unsafe.Slice((*byte)(unsafe.Pointer(uintptr(text.Addr))), text.Size)
	fmt.Println(string(word), !bytes.Equal(onDisk, inMemory))
}
