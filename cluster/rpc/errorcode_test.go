package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestErrorCodes(t *testing.T) {
	busy, full := errors.New("busy"), errors.New("full")
	veryBusy := fmt.Errorf("%w: very", busy)
	known := []error{busy, full, veryBusy}
	reworded, newer := errors.New("no space"), fmt.Errorf("%w: disk", full)
	for _, c := range []struct {
		name       string
		peerKnows  []error
		sent, want error
		text       string
	}{
		{"same version", known, fmt.Errorf("%w: shard 1", full), full, "full: shard 1 (reported by another node)"},
		{"longest match", known, veryBusy, veryBusy, "busy: very (reported by another node)"},
		{"reworded", []error{busy, reworded}, reworded, full, "full: no space (reported by another node)"},
		{"unknown code", []error{busy, full, veryBusy, newer}, newer, full, "full: disk (reported by another node)"},
		{"unknown error", known, errors.New("other"), ErrPeer, "peer: other"},
		{"only a cause", known, fmt.Errorf("read: %w", busy), ErrPeer, "peer: read: busy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := slowNetwork{make(chan net.Conn)}
				l := linkOver(network)
				l.o.Errors = known
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go l.Run(ctx)
				w := NewWire(<-network.accept, &Buffers{})
				defer w.Close()
				w.Errors = c.peerKnows
				go func() { _ = w.Write() }()
				go func() { _ = w.Read(func(m *Message) { w.Responder(ctx, m)(nil, c.sent) }) }()

				_, err := l.Call(ctx, KindNext, 2, nil)
				require.ErrorIs(t, err, c.want)
				require.EqualError(t, err, c.text)
				require.Equal(t, ErrorCode(known, c.want.Error()), ErrorCode(known, err.Error()), "the code of the relayed error")
			})
		})
	}
}

// TestErrorBytes checks the encoding, which release 0.8.0 must understand.
func TestErrorBytes(t *testing.T) {
	w := &Wire{Errors: []error{errors.New("a"), errors.New("b")}}
	require.Equal(t, []byte{2, 7, 2, 2, 'b', '!'}, w.encodeError(7, errors.New("b!")).append(nil))
}

func TestCallCanceledByALimitDoesNotBlameThePeer(t *testing.T) {
	for cause, blamed := range map[error]bool{model.ErrOverloaded: false, model.ErrLimit: false, context.DeadlineExceeded: true} {
		synctest.Test(t, func(t *testing.T) {
			network := slowNetwork{make(chan net.Conn)}
			l := linkOver(network)
			go l.Run(t.Context())
			w := NewWire(<-network.accept, &Buffers{})
			defer w.Close()
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			go func() { _ = w.Write() }()
			go func() { _ = w.Read(func(*Message) { cancel(cause) }) }()

			_, err := l.Call(ctx, KindNext, 2, nil)
			require.ErrorIs(t, err, cause)
			require.Equal(t, blamed, errors.Is(err, model.ErrUnavailable), err)
		})
	}
}
