package rpc

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

// requestLog notes the request of each line.
type requestLog struct {
	slog.Handler
	requests []string
}

// Enabled implements slog.Handler.
func (*requestLog) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (l *requestLog) Handle(ctx context.Context, _ slog.Record) error {
	l.requests = append(l.requests, model.RequestOf(ctx))
	return nil
}

// TestOrigin: of the messages in a frame each is logged with its own request when it fails, and one
// that is for no request does not take that of its neighbour.
func TestOrigin(t *testing.T) {
	longest := strings.Repeat("x", model.MaxRequestID)
	var frame []byte
	for _, id := range []string{"a", "", longest + "x", "succeeds"} {
		m := &Message{Kind: KindWrites, Data: []byte(id)}
		linkOver(nil).Trace(OriginOf(context.WithValue(t.Context(), model.RequestKey{}, id)), m)
		frame = m.append(frame)
	}
	log, answers := &requestLog{}, 0
	err := EachMessage(frame, false, func(m *Message) {
		_, respond := m.Identified(t.Context(), slog.New(log), "n1", func([]byte, error) { answers++ })
		if string(m.Data) == "succeeds" {
			respond(nil, nil)
		} else {
			respond(nil, ErrDown)
		}
	})
	if err != nil || answers != 4 || !slices.Equal(log.requests, []string{"a", longest}) {
		t.Errorf("%d answers, logged for %q: %v", answers, log.requests, err)
	}
}

// TestOriginBytes: earlier versions need messages of the number 0, and the trace last.
func TestOriginBytes(t *testing.T) {
	got := (&Message{Kind: KindWrites, ID: 7, Group: 3, request: "r", trace: []byte("t")}).append(nil)
	want := []byte{byte(KindRequest), 0, 0, 1, 'r', byte(KindTrace), 0, 0, 1, 't', byte(KindWrites), 7, 3, 0}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestRuleMark also checks that the mark is only the group of KindRequest, which earlier versions ignore.
func TestRuleMark(t *testing.T) {
	var frame []byte
	for _, ctx := range []context.Context{WithRule(t.Context()), t.Context()} {
		m := &Message{Kind: KindOpenSelect}
		linkOver(nil).Trace(OriginOf(ctx), m)
		frame = m.append(frame)
	}
	if want := []byte{byte(KindRequest), 0, 1, 0, byte(KindOpenSelect), 0, 0, 0, byte(KindOpenSelect), 0, 0, 0}; !slices.Equal(frame, want) {
		t.Errorf("got %v, want %v", frame, want)
	}
	var marks []bool
	err := EachMessage(frame, false, func(m *Message) {
		ctx, _ := m.Identified(t.Context(), slog.New(slog.DiscardHandler), "n1", nil)
		marks = append(marks, IsRule(ctx))
	})
	if err != nil || !slices.Equal(marks, []bool{true, false}) {
		t.Errorf("marks %v: %v", marks, err)
	}
}
