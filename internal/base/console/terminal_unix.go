//go:build linux || darwin

package console

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// HideInput turns off the echo of a terminal. restore turns it on again, and discards input that was not read, so that
// the shell does not get it.
func HideInput(tty *os.File) (restore func() error, err error) {
	fd := int(tty.Fd())
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil, fmt.Errorf("terminal settings: %w", err)
	}
	hidden := *before
	hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	if err := unix.IoctlSetTermios(fd, setTermios, &hidden); err != nil {
		return nil, fmt.Errorf("turn off the terminal's echo: %w", err)
	}
	return func() error {
		return errors.Join(discardInput(fd), unix.IoctlSetTermios(fd, setTermios, before))
	}, nil
}

// Readable waits up to timeout until a pipe or a terminal has data, or has ended. It may return false earlier.
func Readable(f *os.File, timeout time.Duration) (bool, error) {
	n, err := poll(int(f.Fd()), max(timeout, 0))
	if errors.Is(err, unix.EINTR) {
		return false, nil
	}
	return n > 0, err
}

func columns(tty *os.File) (int, error) {
	size, err := unix.IoctlGetWinsize(int(tty.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, err
	}
	return int(size.Col), nil
}
