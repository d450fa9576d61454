package console

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// MaxTypedLine is the length at which a terminal silently truncates a line.
const MaxTypedLine = 4095

// HideInput turns off the echo of a terminal. restore turns it on again, and discards input that was not read, so that
// the shell does not get it.
func HideInput(tty *os.File) (restore func() error, err error) {
	fd := int(tty.Fd())
	before, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, fmt.Errorf("terminal settings: %w", err)
	}
	hidden := *before
	hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &hidden); err != nil {
		return nil, fmt.Errorf("turn off the terminal's echo: %w", err)
	}
	return func() error {
		return errors.Join(unix.IoctlSetInt(fd, unix.TCFLSH, unix.TCIFLUSH), unix.IoctlSetTermios(fd, unix.TCSETS, before))
	}, nil
}
