package console

import (
	"time"

	"golang.org/x/sys/unix"
)

// MaxTypedLine is the length at which a terminal silently truncates a line.
const MaxTypedLine = 4095

const getTermios, setTermios = unix.TCGETS, unix.TCSETS

func discardInput(fd int) error { return unix.IoctlSetInt(fd, unix.TCFLSH, unix.TCIFLUSH) }

func poll(fd int, timeout time.Duration) (int, error) {
	return unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(timeout.Milliseconds()))
}
