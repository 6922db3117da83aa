package cluster

import (
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

func FuzzMark(f *testing.F) {
	f.Add(wire.PutMark("token", "n1", "n2"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if !wire.IsMark(b) {
			return
		}
		if token, names, err := wire.ParseMark(b); err == nil {
			if to, ns, err := wire.ParseMark(wire.PutMark(token, names...)); err != nil || to != token || len(ns) != len(names) {
				t.Fatalf("%q %q %v, want %q %q", to, ns, err, token, names)
			}
		}
	})
}
