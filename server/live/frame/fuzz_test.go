package frame

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
)

// FuzzRequest: what is accepted comes back the same from its JSON, and what an error repeats is short.
func FuzzRequest(f *testing.F) {
	for _, s := range []string{
		`{"op":"subscribe","id":"a","query":"up","step":"1s","backfill":"15m"}`, `{"op":"resume","id":"a","query":"up","resume":1763900000.25}`,
		`{"op":"unsubscribe","id":"a"}`, `{"op":"set","subs":[{"id":"a","query":"up","mode":"samples","step":0.25,"applied":"0:12"}]}`,
		// A byte that is no UTF-8 decodes to three.
		`{"id":"` + strings.Repeat("\xff", 20) + `"}`, `{"id":"` + strings.Repeat("\xff", maxID) + `"}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseRequest(b)
		if r == nil || len(r.ID) > maxID || len(r.Op) > maxID {
			t.Fatalf("got %+v", r)
		}
		if err != nil {
			if !errors.Is(err, ErrBad) && !errors.Is(err, ErrUnknownOp) {
				t.Fatal(err)
			}
			return
		}
		out, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		again, err := ParseRequest(out)
		if err != nil || again.Op != r.Op || again.Sub != r.Sub || !slices.Equal(again.Subs, r.Subs) {
			t.Fatalf("%s: got %+v, want %+v: %v", out, again, r, err)
		}
	})
}

// FuzzSimple: what is accepted of the older form is a request for something.
func FuzzSimple(f *testing.F) {
	f.Add([]byte(`{"action":"subscribe","metric":"orders_total"}`))
	f.Add([]byte(`{"action":"unsubscribe","metric":"{a=\"b\"}"}`))
	f.Add([]byte(`{"action":"subscribe","metric":"a \" \\ \n metric"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseSimple(b)
		if err == nil && (s.Metric == "" || s.Action == "") || len(s.Metric) > maxMetric || len(s.Action) > maxID {
			t.Fatalf("got %+v, %v", s, err)
		}
	})
}

// FuzzFrame: whatever a server sends, decoding ends without a panic.
func FuzzFrame(f *testing.F) {
	for _, s := range []string{
		`{"type":"data","id":"a","t":1763900000.25,"v":[[0,"12.5"],[1,{"count":"5"}]]}`, `{"type":"series","id":"a","series":[[0,{"a":"b"}]]}`,
		`{"type":"heartbeat","now":1,"t":2,"known":{"a":3.001}}`, `{"type":"stale","stale":[1]}`, `{"type":"ack","step":"1s"}`,
		`{"type":"heartbeat","changed":{"a":[0,3.001]}}`, `{"type":"heartbeat","changed":{"a":[],"b":[3,2,1],"c":null}}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		fr, err := ParseFrame(b)
		if (err == nil) == (fr == nil) || err != nil && !errors.Is(err, ErrBad) {
			t.Fatalf("got %+v %v", fr, err)
		}
	})
}
