// Command server is a web server as people have it: it knows nothing of Rubato.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "--exit" {
		exitWhenConnected()
	}
	if len(os.Args) > 1 && os.Args[1] == "--hang" {
		neverAccept()
	}
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "hello from %s %s\n", r.Method, r.URL.Path)
	})
	log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
}

// exitWhenConnected listens, and fails as soon as somebody has noticed that.
func exitWhenConnected() {
	ln, err := net.Listen("tcp", ":"+os.Getenv("PORT"))
	if err == nil {
		_, err = ln.Accept()
	}
	log.Fatal("cannot load the application: ", err)
}

// neverAccept listens, and then loads for longer than any start timeout.
func neverAccept() {
	ln, err := net.Listen("tcp", ":"+os.Getenv("PORT"))
	if err != nil {
		log.Fatal(err)
	}
	<-time.After(time.Hour)
	log.Fatal(ln.Close())
}
