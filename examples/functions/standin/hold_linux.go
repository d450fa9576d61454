package standin

import "syscall"

// hold maps memory that is resident until the process exits.
func hold(bytes int) error {
	const flags = syscall.MAP_ANON | syscall.MAP_PRIVATE | syscall.MAP_POPULATE
	_, err := syscall.Mmap(-1, 0, bytes, syscall.PROT_READ|syscall.PROT_WRITE, flags)
	return err
}
