package prepare

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"strconv"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/rootfs"
)

// userName is the name of the sandbox's user and of its group, unless an image has names for their IDs.
const userName = "sandbox"

// maxAccountBytes limits what is read of an image's /etc/passwd and /etc/group.
const maxAccountBytes = 1 << 20

// addUser adds the sandbox's user to /etc/passwd and /etc/group below root. Database clients, ssh and many libraries
// fail without a name.
func (s *Spec) addUser(root string) error {
	uid, gid := strconv.Itoa(cmp.Or(s.User, os.Getuid())), strconv.Itoa(cmp.Or(s.User, os.Getgid()))
	if s.GVisor != nil {
		uid, gid = strconv.Itoa(guestUser), strconv.Itoa(guestUser)
	}
	home := s.getenv("HOME")
	if bytes.ContainsAny([]byte(home), ":\n") {
		home = "/"
	}
	return errors.Join( // the comment is the author's name for git
		addAccount(root+"/etc/passwd", "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n",
			uid, gid+":"+userName+":"+home+":/bin/sh"),
		addAccount(root+"/etc/group", "root:x:0:\nnogroup:x:65534:\n", gid, ""))
}

// addAccount appends a line for id to the file, unless it has one. A new file also gets the lines of base.
func addAccount(file, base, id, rest string) error {
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	old, err := io.ReadAll(io.LimitReader(f, maxAccountBytes))
	line := userName + ":x:" + id + ":" + rest + "\n"
	switch {
	case err != nil, hasAccount(string(old), id):
	case len(old) == 0:
		_, err = f.WriteString(line + base)
	case old[len(old)-1] != '\n':
		_, err = f.WriteString("\n" + line)
	default:
		_, err = f.WriteString(line)
	}
	return errors.Join(err, f.Close())
}

func hasAccount(lines, id string) bool {
	for _, line := range split(lines, "\n") {
		if fields := split(line, ":"); len(fields) > 2 && fields[2] == id {
			return true
		}
	}
	return false
}

// readPasswd returns the image's /etc/passwd, or "" if it has none.
func readPasswd(root *os.Root) string {
	name, err := rootfs.Resolve(root, "/etc/passwd")
	if err != nil {
		return ""
	}
	if st, err := root.Lstat(name); err != nil || !st.Mode().IsRegular() || st.Size() > maxAccountBytes {
		return ""
	}
	text, _ := root.ReadFile(name)
	return string(text)
}

// homeOf returns the home directory of an image's USER, which is NAME or UID, optionally with :GROUP. As for runc,
// the default user is root, and the home of an unknown user is "/".
func homeOf(passwd, user string) string {
	if user = split(user, ":")[0]; user == "" {
		user = "0"
	}
	for _, line := range split(passwd, "\n") {
		f := split(line, ":") // name:password:UID:GID:comment:home:shell
		if len(f) >= 6 && (f[0] == user || f[2] == user) && f[5] != "" {
			return f[5]
		}
	}
	return "/"
}
