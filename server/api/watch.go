package api

import (
	"net"
	"time"

	"github.com/strandline-db/strandline/server/internal/socket"
)

// Watch calls gone once when the peer closes the connection. See [socket.Watch].
func Watch(conn net.Conn, interval time.Duration, gone func()) (stop func()) {
	return socket.Watch(conn, interval, gone)
}
