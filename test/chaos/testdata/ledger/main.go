// Command ledger is the function of the chaos tests. It records each execution: a line when it begins and another
// when it ends, each in one write, so that a killed process cannot hide that a call ran. With BATCHES set, it is the
// function of a source, and with WEB a web server.
package main

import (
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-lambda-go/lambda"
)

type request struct {
	Key string
	Ms  int // how long to run
	// Callee, unless empty, is a function that gets the call.
	Callee string
	// Database, unless empty, is a URL that must respond with status 200.
	Database string
}

func query(url string) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("database: %s", resp.Status)
	}
	return nil
}

func main() {
	// The sandbox's directory identifies the node.
	home := os.Getenv("HOME")
	file, err := os.OpenFile(os.Getenv("LEDGER"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if start, err := time.ParseDuration(os.Getenv("START")); err == nil { // like heavy imports
		time.Sleep(start)
	}
	if os.Getenv("BATCHES") != "" {
		lambda.Start(recordBatches(file, home))
		return
	}
	write := func(what, key string) error {
		_, err := fmt.Fprintf(file, "%s %s %d %d %s\n", what, key, os.Getpid(), time.Now().UnixNano(), home)
		return err
	}
	if os.Getenv("WEB") != "" {
		fmt.Fprintln(os.Stderr, serveStreams(write))
		os.Exit(1)
	}
	lambda.Start(func(r request) (string, error) {
		if r.Database != "" {
			return r.Key, query(r.Database)
		}
		if r.Callee != "" {
			return callNested(r, write)
		}
		if err := write("begin", r.Key); err != nil {
			return "", err
		}
		time.Sleep(time.Duration(r.Ms) * time.Millisecond)
		return r.Key, write("end", r.Key)
	})
}
