package console

import (
	"time"

	"golang.org/x/sys/unix"
)

// MaxTypedLine is the length at which a terminal silently truncates a line.
const MaxTypedLine = 1023

const getTermios, setTermios = unix.TIOCGETA, unix.TIOCSETA

func discardInput(fd int) error { return unix.IoctlSetPointerInt(fd, unix.TIOCFLUSH, unix.TCIFLUSH) }

// poll uses select, because the poll of macOS does not support devices.
func poll(fd int, timeout time.Duration) (int, error) {
	var set unix.FdSet
	set.Set(fd)
	return unix.Select(fd+1, &set, nil, nil, new(unix.NsecToTimeval(timeout.Nanoseconds())))
}
