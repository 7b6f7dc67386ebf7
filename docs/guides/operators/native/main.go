// An operator that gives each ConfigMap with the label "claim" a Secret with a password.
// It uses Go's standard library alone. It has a bug: see docs/guides/operators.md.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"net/http"
	"os"
	"time"
)

type object struct {
	APIVersion string            `json:"apiVersion,omitempty"`
	Kind       string            `json:"kind,omitempty"`
	Metadata   metadata          `json:"metadata"`
	StringData map[string]string `json:"stringData,omitempty"`
}

type metadata struct {
	Name         string            `json:"name,omitempty"`
	GenerateName string            `json:"generateName,omitempty"`
	Annotations  map[string]string `json:"annotations,omitempty"`
}

// server returns the address of the API server: KUBECONFIG is JSON here, which is also YAML.
func server() string {
	var config struct {
		Clusters []struct {
			Cluster struct{ Server string }
		}
	}
	data, err := os.ReadFile(os.Getenv("KUBECONFIG"))
	if err == nil {
		err = json.Unmarshal(data, &config)
	}
	if err != nil {
		log.Fatal(err)
	}
	return config.Clusters[0].Cluster.Server
}

func call(method, path, kind string, body, answer any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequest(method, server()+"/api/v1/namespaces/default/"+path, bytes.NewReader(data))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", kind)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}

func reconcile(claim object) error {
	if claim.Metadata.Annotations["secret"] != "" {
		return nil
	}
	secret := object{APIVersion: "v1", Kind: "Secret", Metadata: metadata{GenerateName: claim.Metadata.Name + "-"}}
	secret.StringData = map[string]string{"password": fmt.Sprint(rand.Int63())}
	if err := call("POST", "secrets", "application/json", secret, &secret); err != nil {
		return err
	}
	// If the operator ends here, nobody remembers the Secret: the next life makes a second one.
	claim.Metadata.Annotations = map[string]string{"secret": secret.Metadata.Name}
	log.Println(claim.Metadata.Name, "gets", secret.Metadata.Name)
	return call("PATCH", "configmaps/"+claim.Metadata.Name, "application/merge-patch+json", claim, &claim)
}

func main() {
	for ; ; time.Sleep(2 * time.Second) {
		var claims struct{ Items []object }
		if err := call("GET", "configmaps?labelSelector=claim", "", nil, &claims); err != nil {
			log.Println(err)
		}
		for _, claim := range claims.Items {
			if err := reconcile(claim); err != nil {
				log.Println(err)
			}
		}
	}
}
