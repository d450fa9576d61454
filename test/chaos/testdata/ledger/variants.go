package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// callNested passes a call on. Its own execution has the key with the suffix "/caller".
func callNested(r request, write func(what, key string) error) (result string, err error) {
	if err := write("begin", r.Key+"/caller"); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, write("end", r.Key+"/caller")) }()
	payload, err := json.Marshal(request{Key: r.Key, Ms: r.Ms})
	if err != nil {
		return "", err
	}
	url := os.Getenv("RUBATO_CALLS_URL") + "/v1/functions/" + r.Callee + "/invoke"
	resp, err := http.Post(url, "application/json", bytes.NewReader(payload))
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return "", errors.Join(err, fmt.Errorf("nested call: %s: %s", resp.Status, body))
	}
	return result, json.Unmarshal(body, &result)
}

// serveStreams responds with white space while a call runs, and then with its key.
func serveStreams(write func(what, key string) error) error {
	const chunks = 3
	return http.ListenAndServe(":"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var r request
		if json.NewDecoder(req.Body).Decode(&r) != nil || write("begin", r.Key) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		for range chunks {
			fmt.Fprint(w, " ")
			w.(http.Flusher).Flush()
			time.Sleep(time.Duration(r.Ms) * time.Millisecond / chunks)
		}
		if write("end", r.Key) == nil {
			fmt.Fprintf(w, "%q", r.Key)
		}
	}))
}
