package natsbus

import (
	"net"

	"golang.org/x/sys/unix"
)

func sendQueueOf(conn net.Conn) (q sendQueue) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return q
	}
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed socket
		info, infoErr := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		queued, queuedErr := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
		if infoErr == nil && queuedErr == nil {
			q = sendQueue{acked: info.Bytes_acked, queued: uint64(queued), unsent: uint64(info.Notsent_bytes)}
		}
	})
	return q
}
