package rpc

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// Message is one message; its data is the receiver's to keep.
type Message struct {
	Kind  Kind
	ID    uint64
	Group uint64
	Data  []byte
	with  *together           // what came in the same frame; nil: nothing that is answered at the same time
	frame []byte              // what data is a part of, if the receiver may give it to buffers; or nil
	Put   func([]byte) []byte // if not nil, appends the data, to be sent without a copy of it
	Soon  bool                // it goes before frames that wait; see Kind.soon
	trace []byte              // what KindTrace says of it; nil: it is not traced

	request string // what KindRequest says of it; empty: it is for no request of a user
	rule    bool   // see WithRule
}

// append encodes the message. The length of what put brings is known too late for it to
// take no more bytes than it must: it takes putLength.
func (m *Message) append(b []byte) []byte {
	if m.request != "" || m.rule {
		var group byte
		if m.rule {
			group = groupRule
		}
		b = binary.AppendUvarint(append(b, byte(KindRequest), 0, group), uint64(len(m.request)))
		b = append(b, m.request...)
	}
	if m.trace != nil {
		b = (&Message{Kind: KindTrace, Data: m.trace}).append(b)
	}
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, byte(m.Kind)), m.ID), m.Group)
	if m.Put == nil {
		b = binary.AppendUvarint(Room(b, len(m.Data)+binary.MaxVarintLen64), uint64(len(m.Data)))
		return append(b, m.Data...)
	}
	at := len(b)
	b = m.Put(append(b, make([]byte, putLength)...))
	n := len(b) - at - putLength
	for i := range putLength - 1 {
		b[at+i] = byte(n>>(7*i)) | 0x80
	}
	b[at+putLength-1] = byte(n >> (7 * (putLength - 1)))
	return b
}

const putLength = 5 // holds 35 bits

// Room makes room for n more bytes; a large buffer grows twofold, in few steps.
func Room(dst []byte, n int) []byte {
	if cap(dst)-len(dst) >= n {
		return dst
	}
	return slices.Grow(dst, max(n, cap(dst)))
}

// EachMessage calls fn for the messages of a frame's body. lent says that the body is a buffer of
// Buffers, to which the receiver of a large message may give it back.
func EachMessage(body []byte, lent bool, fn func(*Message)) error {
	var trace, request []byte
	var rule bool
	for d := (varint.Reader{B: body}); len(d.B) > 0; {
		kind, id, group := Kind(d.Byte()), d.Uvarint(), d.Uvarint()
		data := d.Take(d.Uvarint())
		if d.Bad {
			return ErrMessage
		}
		switch kind {
		case KindTrace:
			trace = data
			continue
		case KindRequest:
			request, rule = data[:min(len(data), model.MaxRequestID)], group == groupRule
			continue
		}
		m := Message{Kind: kind, ID: id, Group: group, Data: data, trace: trace, request: string(request), rule: rule}
		trace, request, rule = nil, nil, false
		if lent && len(m.Data) >= largeFrame && len(d.B) == 0 {
			m.frame = body
		}
		fn(&m)
	}
	return nil
}

// requestsIn counts the requests of a frame that are to be answered together.
func requestsIn(body []byte) (*together, error) {
	n := 0
	err := EachMessage(body, false, func(m *Message) {
		if m.logged() {
			n++
		}
	})
	if n < 2 {
		return nil, err
	}
	return &together{open: n}, err
}

// together is requests of one frame whose answers will come at about the same time: they
// wait for the log. Under the lock of the wire that answers.
type together struct {
	open  int // answers to come
	begun bool
}

// ErrMessage: a message of a peer does not decode.
var ErrMessage = errors.New("malformed message")
