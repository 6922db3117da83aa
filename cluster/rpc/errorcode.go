package rpc

import (
	"fmt"
	"strings"
)

// A message of KindError has the error's text as its data, and an error code in place of the group. The
// code is the position in the list of known errors, counted from 1, or 0 for any other error.
//
// The code needs no negotiation. If a newer peer sends one that the receiver does not know, the receiver matches the text.

func (w *Wire) encodeError(id uint64, err error) *Message {
	text := err.Error()
	return &Message{Kind: KindError, ID: id, Group: ErrorCode(w.Errors, text), Data: []byte(text)}
}

// ErrorCode returns the code of the longest known error that text starts with. An error that is wrapped
// further inside is only a cause, and must not make the requesting node retry.
func ErrorCode(known []error, text string) (code uint64) {
	longest := 0
	for i, e := range known {
		if prefix := e.Error(); len(prefix) > longest && strings.HasPrefix(text, prefix) {
			code, longest = uint64(i+1), len(prefix)
		}
	}
	return code
}

// PeerError returns the error with a code and text that a peer has sent. Its text starts with this node's wording of the
// known error, so that it keeps its code when it is relayed.
func PeerError(known []error, code uint64, text string) error {
	if code > uint64(len(known)) { // from a newer peer
		code = ErrorCode(known, text)
	}
	if code == 0 {
		return fmt.Errorf("%w: %s", ErrPeer, text)
	}
	detail, sameWording := strings.CutPrefix(text, known[code-1].Error())
	if !sameWording {
		detail = ": " + text
	}
	return fmt.Errorf("%w%s (reported by another node)", known[code-1], detail)
}
