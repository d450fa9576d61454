package console

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// MaxTypedLine is the length at which a terminal silently truncates a line. The console also needs space for CRLF.
const MaxTypedLine = 4094

// peekInterval is how often Readable looks for input. Windows cannot wait for a pipe without reading it.
const peekInterval = 5 * time.Millisecond

var (
	kernel32         = windows.NewLazySystemDLL("kernel32.dll")
	peekNamedPipe    = kernel32.NewProc("PeekNamedPipe")
	peekConsoleInput = kernel32.NewProc("PeekConsoleInputW")
)

// HideInput turns off the echo of a terminal. restore turns it on again, and discards input that was not read, so that
// the shell does not get it.
func HideInput(tty *os.File) (restore func() error, err error) {
	h := windows.Handle(tty.Fd())
	var before uint32
	if err := windows.GetConsoleMode(h, &before); err != nil {
		return nil, fmt.Errorf("terminal settings: %w", err)
	}
	hidden := before&^windows.ENABLE_ECHO_INPUT | windows.ENABLE_LINE_INPUT | windows.ENABLE_PROCESSED_INPUT
	if err := windows.SetConsoleMode(h, hidden); err != nil {
		return nil, fmt.Errorf("turn off the terminal's echo: %w", err)
	}
	return func() error {
		return errors.Join(windows.FlushConsoleInputBuffer(h), windows.SetConsoleMode(h, before))
	}, nil
}

// Readable waits up to timeout until a pipe or a terminal has data, or has ended. A terminal has data from the first
// character of a line.
func Readable(f *os.File, timeout time.Duration) (bool, error) {
	hasData := pipeHasData
	if IsTerminal(f) {
		hasData = consoleHasData
	}
	for until := time.Now().Add(timeout); !hasData(f.Fd()); time.Sleep(peekInterval) {
		if !time.Now().Before(until) {
			return false, nil
		}
	}
	return true, nil
}

// pipeHasData is also true after an error, such as a closed pipe: a read then reports it.
func pipeHasData(handle uintptr) bool {
	var n uint32
	ok, _, _ := peekNamedPipe.Call(handle, 0, 0, 0, uintptr(unsafe.Pointer(&n)), 0)
	return ok == 0 || n > 0
}

// inputRecord is an INPUT_RECORD with a KEY_EVENT_RECORD.
type inputRecord struct {
	eventType uint16
	keyDown   int32
	_         [3]uint16
	char      uint16
	_         uint32
}

// consoleHasData ignores events that type nothing, such as the release of the Enter key.
func consoleHasData(handle uintptr) bool {
	var records [256]inputRecord
	var n uint32
	ok, _, _ := peekConsoleInput.Call(handle, uintptr(unsafe.Pointer(&records)), uintptr(len(records)),
		uintptr(unsafe.Pointer(&n)))
	return ok == 0 || int(n) == len(records) || slices.ContainsFunc(records[:n], func(r inputRecord) bool {
		return r.eventType == windows.KEY_EVENT && r.keyDown != 0 && r.char != 0
	})
}

func columns(tty *os.File) (int, error) {
	var info windows.ConsoleScreenBufferInfo
	err := windows.GetConsoleScreenBufferInfo(windows.Handle(tty.Fd()), &info)
	return int(info.Window.Right-info.Window.Left) + 1, err
}
