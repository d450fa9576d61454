// Command guest is the function that the tests of sandbox runtimes run. It does what its payload says:
// a JSON string "verb" or "verb:argument". It can be built as a process with aws-lambda-go, as a WASI command and as
// a WASI reactor. It imports little, since each WASM test compiles all imported packages again.
package main

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"
)

var here = make(chan string)

// perform does what the payload says. An error is one that the function returns.
func perform(payload, inputs string) (string, error) {
	verb, arg, _ := strings.Cut(strings.Trim(payload, `"`), ":")
	switch verb {
	case "echo":
		return payload, nil
	case "fail":
		return "", errors.New(arg)
	case "crash":
		crash()
	case "exit": // after some output on stdout or stderr
		to := os.Stdout
		if arg == "stderr" {
			to = os.Stderr
		}
		if _, err := to.WriteString("last words\n"); err != nil {
			return "", err
		}
		os.Exit(7)
	case "exhaust": // holds 96 MB until it is stopped
		held = strings.Repeat("x", 96<<20)
		time.Sleep(time.Hour)
	case "panic":
		panic(arg)
	case "env":
		return `"` + os.Getenv(arg) + `"`, nil
	case "spin":
		for n := 0; ; n++ {
			sink = n
		}
	case "sleep":
		if arg == "" {
			arg = "1h"
		}
		d, err := time.ParseDuration(arg)
		if err != nil {
			return "", err
		}
		time.Sleep(d)
		if _, err := os.Stderr.WriteString("slept\n"); err != nil {
			return "", err
		}
		return payload, nil
	case "meet": // another call in the same sandbox
		select {
		case here <- payload:
			return payload, nil
		case <-here:
			return payload, nil
		}
	case "work": // for so long
		d, err := time.ParseDuration(arg)
		if err != nil {
			return "", err
		}
		for begin := time.Now(); time.Since(begin) < d; {
			sink++
		}
		return payload, nil
	case "hold": // so many MB more
		n, err := strconv.Atoi(arg)
		if err != nil {
			return "", err
		}
		held += strings.Repeat("x", n<<20)
		return strconv.Itoa(len(held)), nil
	case "read":
		return read(inputs)
	case "write":
		return write(inputs, arg)
	case "big":
		n, err := strconv.Atoi(arg)
		if err != nil {
			return "", err
		}
		return `"` + strings.Repeat("x", n-2) + `"`, nil
	case "log":
		if _, err := os.Stderr.WriteString(arg + "\n"); err != nil {
			return "", err
		}
		return `"logged"`, nil
	case "announce": // and then wait until it is stopped
		if _, err := os.Stderr.WriteString("working\n"); err != nil {
			return "", err
		}
		time.Sleep(time.Hour)
	case "flood":
		n, err := strconv.Atoi(arg)
		if err != nil {
			return "", err
		}
		if _, err := os.Stderr.WriteString(strings.Repeat("y", n) + "end"); err != nil {
			return "", err
		}
		return `"flooded"`, nil
	}
	return "", errors.New("unknown verb " + verb)
}

//lint:ignore U1000 it keeps the compiler from removing the loop
var sink int

// held keeps memory between calls.
var held string

// read returns name=content for every input, in the order of names.
func read(inputs string) (string, error) {
	entries, err := os.ReadDir(inputs)
	if err != nil {
		return "", err
	}
	var out []string
	for _, e := range entries {
		b, err := os.ReadFile(inputs + "/" + e.Name())
		if err != nil {
			return "", err
		}
		out = append(out, e.Name()+"="+string(b))
	}
	return `"` + strings.Join(out, ",") + `"`, nil
}

// write tries to write a file into the inputs directory. It fails if the runtime makes it read-only.
func write(inputs, name string) (string, error) {
	if err := os.WriteFile(inputs+"/"+name, []byte("mine"), 0o644); err != nil {
		return "", err
	}
	return `"written"`, nil
}
