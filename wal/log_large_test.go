package wal

import (
	"errors"
	"testing"
)

// TestLargeAppend: entries that are together more than a batch holds, as a follower gets them
// from a leader that went on without it, are stored like any others.
//
//tier:long
func TestLargeAppend(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	data := make([]byte, maxEntries/3)
	var entries []Entry
	for i := range uint64(4) {
		entries = append(entries, Entry{Stream: 1, Index: i + 1, Data: data[i:]})
	}
	if err := l.Append(entries); err != nil {
		t.Fatal(err)
	}
	if err := l.Append([]Entry{{Stream: 1, Index: 5, Data: make([]byte, maxEntries)}}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an entry that no batch holds: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(dir, nil); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if last := l.Last(1); last != 4 {
		t.Fatalf("it ends at %d", last)
	}
	for i := range uint64(4) {
		if e, err := l.Get(1, i+1); err != nil || len(e.Data) != len(data)-int(i) {
			t.Errorf("entry %d: %d bytes, %v", i+1, len(e.Data), err)
		}
	}
}
