//go:build !linux

package natsbus

import "net"

func sendQueueOf(net.Conn) sendQueue { return sendQueue{} }
