package prepare

import (
	"errors"
	"strconv"
)

// initCapabilities are those of the guest's init, and count only inside gVisor. The init maps its user 0 into the
// program's user namespace. Like Linux, gVisor since May 2025 requires CAP_SETFCAP for that. The program gets none.
const initCapabilities = `{"bounding":["CAP_SETFCAP"],"permitted":["CAP_SETFCAP"],"effective":["CAP_SETFCAP"]}`

// ociConfig returns the config.json with which runsc starts the guest's init. That runs as the root user of runsc's
// namespace. This package cannot import encoding/json: see the package comment.
func ociConfig(init []string, binds []Mount) ([]byte, error) {
	var j jsonText
	j.raw(`{"ociVersion":"1.0.2","hostname":"localhost","linux":{},"root":{"path":"` + rootfsDir + `"},` +
		`"process":{"user":{"uid":0,"gid":0},"capabilities":` + initCapabilities + `,"noNewPrivileges":true,"cwd":"/",` +
		`"env":["GOMAXPROCS=1","GOGC=off","HOME=/"],"args":[`)
	for i, arg := range init {
		if i > 0 {
			j.raw(",")
		}
		j.quote(arg)
	}
	j.raw(`]},"mounts":[{"type":"tmpfs","destination":"/dev/shm","options":["mode=1777"]}`)
	for _, m := range binds {
		j.raw(`,{"type":"bind","source":`)
		j.quote(m.From)
		j.raw(`,"destination":`)
		j.quote(m.To)
		if m.Write {
			j.raw(`,"options":["rbind","rw"]}`)
		} else {
			j.raw(`,"options":["rbind","ro"]}`)
		}
	}
	j.raw("]}")
	return j.text, j.err
}

type jsonText struct {
	text []byte
	err  error
}

func (j *jsonText) raw(text string) { j.text = append(j.text, text...) }

// quote appends a string. It must be UTF-8, or runsc would read another one.
func (j *jsonText) quote(s string) {
	const hex = "0123456789abcdef"
	if string([]rune(s)) != s {
		j.err = errors.New("gVisor needs paths in UTF-8: " + strconv.Quote(s))
	}
	j.raw(`"`)
	for _, c := range []byte(s) {
		if c < ' ' || c == '"' || c == '\\' {
			j.text = append(j.text, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		} else {
			j.text = append(j.text, c)
		}
	}
	j.raw(`"`)
}
