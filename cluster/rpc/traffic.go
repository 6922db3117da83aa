package rpc

import "sync/atomic"

// Traffic counts the bytes of the frames that are exchanged with one node, including their headers. Several
// connections may share it.
type Traffic struct {
	Sent, Received atomic.Uint64
}
