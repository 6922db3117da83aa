package rpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

// TestAnswersThatDoNotFit: who waits for an answer for which the connection has no room is told
// so, and if there is no end of those, the connection ends.
func TestAnswersThatDoNotFit(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	w := NewWire(a, &Buffers{})
	w.Answer(&Message{Kind: KindAnswer, ID: 1, Data: make([]byte, maxQueued)})
	w.Answer(&Message{Kind: KindAnswer, ID: 2, Data: []byte("some samples")})
	var got []Message
	for _, frame := range [][]byte{w.mu.buf[:w.mu.ends[0]], w.mu.buf[w.mu.ends[0]:]} {
		if err := EachMessage(frame[FrameHeader:], false, func(m *Message) { got = append(got, *m) }); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 2 || got[1].ID != 2 || got[1].Kind != KindError || !strings.HasPrefix(string(got[1].Data), model.ErrOverloaded.Error()) {
		t.Errorf("%d messages wait, the last of kind %d", len(got), got[len(got)-1].Kind)
	}
	for i := 0; !w.Ended(); i++ {
		if len(w.mu.buf) > 2*maxQueued {
			t.Fatalf("%d answers, and no end", i)
		}
		w.Answer(&Message{Kind: KindError, Data: make([]byte, 4<<10)})
	}
}

// TestStopTellsNoErrors: what a request meets because its node stops is not told as its error:
// another node may serve it.
func TestStopTellsNoErrors(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	w := NewWire(a, &Buffers{})
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	respond := w.Responder(ctx, &Message{ID: 1})
	cancel()
	respond(nil, ctx.Err())
	if len(w.mu.buf) > 0 || !w.Ended() {
		t.Errorf("%d bytes wait for the peer; ended: %t", len(w.mu.buf), w.Ended())
	}
}

// TestWholeFrames: large frames and messages come through a connection unharmed beside each
// other, in buffers that are used again.
func TestWholeFrames(t *testing.T) {
	a, b := net.Pipe()
	var pool Buffers
	from, to := NewWire(a, &pool), NewWire(b, &pool)
	to.lends = true
	wrote, read := make(chan error, 1), make(chan error, 1)
	go func() { wrote <- from.Write() }()
	got := make(chan uint64)
	go func() {
		read <- to.Read(func(m *Message) {
			want := byte(m.ID)
			if len(m.Data) == 0 || bytes.Count(m.Data, []byte{want}) != len(m.Data) {
				t.Errorf("message %d came as %d bytes of something else", m.ID, len(m.Data))
			}
			if large := len(m.Data) >= largeFrame; large != (m.frame != nil) {
				t.Errorf("message %d of %d bytes in a buffer: %v", m.ID, len(m.Data), m.frame != nil)
			}
			pool.Put(m.frame)
			got <- m.ID
		})
	}()
	seen := map[uint64]bool{}
	for id := uint64(1); id < 200; id += 2 {
		data := bytes.Repeat([]byte{byte(id + 1)}, largeFrame+int(id*1111))
		frame := append(pool.Get(LargeBuffer)[:AnswerRoom], data...)
		if err := from.AnswerWhole(id+1, frame); err != nil {
			t.Fatal(err)
		}
		if err := from.Send(&Message{Kind: KindAnswer, ID: id, Data: bytes.Repeat([]byte{byte(id)}, int(id))}); err != nil {
			t.Fatal(err)
		}
		seen[<-got], seen[<-got] = true, true
	}
	if len(seen) != 200 {
		t.Errorf("%d messages came", len(seen))
	}
	from.Close()
	to.Close()
	if err := <-wrote; !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	if err := <-read; err == nil {
		t.Error("reading has ended without an error")
	}
}

// TestWholeFramesAreBounded: a peer that takes nothing makes no queue grow for ever.
func TestWholeFramesAreBounded(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	w := NewWire(a, &Buffers{})
	defer w.Close()
	for range maxWhole {
		if err := w.AnswerWhole(1, make([]byte, AnswerRoom+1)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.AnswerWhole(1, make([]byte, AnswerRoom+1)); !errors.Is(err, errQueueFull) {
		t.Fatal(err)
	}
}

// TestPutMessage: a message that is encoded into the frame reads as one that is copied.
func TestPutMessage(t *testing.T) {
	for _, n := range []int{0, 1, 127, 128, 1 << 14, 1 << 21} {
		data := bytes.Repeat([]byte{0xa5}, n)
		frame := (&Message{Kind: KindAppend, ID: 7, Group: 300, Put: func(b []byte) []byte { return append(b, data...) }}).append(nil)
		frame = (&Message{Kind: KindAnswer, ID: 8, Data: data}).append(frame)
		var got []Message
		if err := EachMessage(frame, false, func(m *Message) { got = append(got, *m) }); err != nil || len(got) != 2 {
			t.Fatalf("%d bytes: %d messages, %v", n, len(got), err)
		}
		if m := &got[0]; m.Kind != KindAppend || m.ID != 7 || m.Group != 300 || !bytes.Equal(m.Data, data) {
			t.Errorf("%d bytes come as %d, message %d to group %d", n, len(m.Data), m.ID, m.Group)
		}
		if m := &got[1]; m.Kind != KindAnswer || !bytes.Equal(m.Data, data) {
			t.Errorf("what follows %d bytes does not come", n)
		}
	}
}

func TestMaxQueued(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	w := NewWire(a, &Buffers{MaxQueued: 1500})
	defer w.Close()
	for i, want := range []error{nil, nil, errQueueFull} {
		if err := w.Send(&Message{Kind: KindWrites, Data: make([]byte, 1000)}); !errors.Is(err, want) {
			t.Errorf("message %d: got %v, want %v", i, err, want)
		}
	}
}
