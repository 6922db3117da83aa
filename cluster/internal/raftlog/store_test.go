package raftlog

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestFrontUpToTheEnd: Raft chooses the front that a flush has made superfluous by where the log
// ends then. When a new leader has overruled all above the flush before the front is cut, that
// reaches the end of the log, and is no tail: the log goes on behind the flush.
func TestFrontUpToTheEnd(t *testing.T) {
	disk := vfs.NewMem()
	log, err := wal.Open("log", &wal.Options{FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&Options{Log: log, Stream: 1, Fail: func(err error) { t.Error(err) }, Applied: func() uint64 { return 0 }, Flushed: func() (shard.Mark, bool) { return shard.Mark{Applied: 3, Term: 1}, true }})
	store := func(index, term uint64) {
		t.Helper()
		if err := s.StoreLog(&raft.Log{Index: index, Term: term, Data: []byte("x")}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range uint64(5) {
		store(i+1, 1)
	}
	if err := s.DeleteRange(4, 5); err != nil { // the tail, while the flush up to 3 ends
		t.Fatal(err)
	}
	if err := s.DeleteRange(1, 3); err != nil { // the front, with 5-2 entries as Raft saw it
		t.Fatal(err)
	}
	if base, last := log.Base(1), log.Last(1); base != 3 || last != 3 {
		t.Errorf("the log has the entries behind %d, up to %d", base, last)
	}
	store(4, 2)
	if err := s.DeleteRange(4, 4); err != nil { // all that is left is overruled, too
		t.Fatal(err)
	}
	store(4, 3)
	var l raft.Log
	if err := s.GetLog(4, &l); err != nil || l.Term != 3 {
		t.Errorf("entry 4 is of term %d, %v", l.Term, err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if log, err = wal.Open("log", &wal.Options{FS: disk}); err != nil {
		t.Fatal(err)
	}
	if base, last := log.Base(1), log.Last(1); base != 3 || last != 4 {
		t.Errorf("the log is found with the entries behind %d, up to %d", base, last)
	}
	if err := log.Close(); err != nil {
		t.Error(err)
	}
}

// TestTermHistory: a replica knows the terms of what is flushed and of what is in the log, also
// after a start, and forgets those that are overruled.
func TestTermHistory(t *testing.T) {
	log, err := wal.Open("log", &wal.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	leads, at := true, shard.Mark{}
	open := func() *Store {
		return New(&Options{Log: log, Stream: 1, Fail: func(err error) { t.Error(err) }, Leads: func() bool { return leads },
			Applied: func() uint64 { return at.Applied }, Flushed: func() (shard.Mark, bool) { return at, true }})
	}
	s := open()
	store := func(index, term uint64, kind raft.LogType) shard.TermStart {
		t.Helper()
		l := &raft.Log{Index: index, Term: term, Type: kind}
		if err := s.StoreLog(l); err != nil {
			t.Fatal(err)
		}
		return termStart(l)
	}
	check := func(last uint64, want ...shard.TermStart) {
		t.Helper()
		if got := s.Terms(last); !slices.Equal(got, want) {
			t.Errorf("up to %d: %+v, want %+v", last, got, want)
		}
	}
	store(1, 1, raft.LogConfiguration)
	second := store(2, 2, raft.LogNoop)
	store(3, 2, raft.LogCommand)
	overruled := store(4, 3, raft.LogNoop)
	check(3, second)
	check(4, second, overruled)
	if second.Leadership == 0 || second.Leadership == overruled.Leadership {
		t.Errorf("numbers %d and %d", second.Leadership, overruled.Leadership)
	}
	if err := s.DeleteRange(4, 4); err != nil {
		t.Fatal(err)
	}
	leads = false
	fourth := store(4, 4, raft.LogNoop)
	if fourth.Leadership != 0 {
		t.Error("a follower has numbered a term")
	}
	store(5, 4, raft.LogCommand)
	check(5, second, fourth)
	at = shard.Mark{Applied: 3, Term: 2, Terms: s.Terms(3)}
	if err := s.DeleteRange(1, 3); err != nil {
		t.Fatal(err)
	}
	check(5, second, fourth)
	s = open()
	s.SetReading(true)
	for i := range uint64(2) {
		if err := s.GetLog(4+i, &raft.Log{}); err != nil {
			t.Fatal(err)
		}
	}
	check(5, second, fourth)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestSameTerms: histories are compared as far back as both go.
func TestSameTerms(t *testing.T) {
	a, b, c, other := shard.TermStart{Index: 2, Term: 1, Leadership: 1}, shard.TermStart{Index: 5, Term: 2, Leadership: 2},
		shard.TermStart{Index: 9, Term: 4, Leadership: 3}, shard.TermStart{Index: 5, Term: 2, Leadership: 7}
	type list = []shard.TermStart
	for _, x := range []struct {
		ours, theirs list
		same         bool
	}{
		{list{a, b}, list{a, b, c}, true},
		{list{a, b}, list{b, c}, true},
		{list{b}, list{a, b, c}, true},
		{list{a, b}, list{a, other, c}, false},
		{list{a, b}, list{a, c}, false},
		{list{a}, list{a, b, c}, false},
		{list{a, b}, list{c}, true},
		{nil, list{a, b}, true},
		{list{a, b}, nil, true},
	} {
		if got := SameTerms(x.ours, x.theirs, 8); got != x.same {
			t.Errorf("%+v and %+v up to 8: %v", x.ours, x.theirs, got)
		}
	}
}

// A crash between the term and the candidate of a vote must not attribute the new term to the earlier candidate, because
// Raft grants a stored vote again without checking the candidate's log.
func TestVoteCrash(t *testing.T) {
	disk := vfs.NewMem()
	log, err := wal.Open("log", &wal.Options{FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&Options{Log: log, Stream: 1, Fail: func(err error) { t.Error(err) }})
	vote := func(term uint64, candidate string) {
		if err := s.SetUint64([]byte(keyLastVoteTerm), term); err != nil {
			t.Fatal(err)
		}
		if candidate == "" {
			return
		}
		if err := s.Set([]byte(keyLastVoteCand), []byte(candidate)); err != nil {
			t.Fatal(err)
		}
	}
	vote(5, "n1")
	vote(7, "")
	after, err := wal.Open("log", &wal.Options{FS: disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0)})
	if err != nil {
		t.Fatal(err)
	}
	defer after.Close()
	term, err := New(&Options{Log: after, Stream: 1}).GetUint64([]byte(keyLastVoteTerm))
	if cand, _ := after.Value(1, keyLastVoteCand); err != nil || term != 5 || string(cand) != "n1" {
		t.Errorf("the vote of term %d is that of %q, %v", term, cand, err)
	}

	fsyncs := log.Stats().Fsyncs
	vote(8, "n1")
	term, err = s.GetUint64([]byte(keyLastVoteTerm))
	if cand, _ := log.Value(1, keyLastVoteCand); err != nil || term != 8 || string(cand) != "n1" {
		t.Errorf("the vote of term %d is that of %q, %v", term, cand, err)
	}
	if n := log.Stats().Fsyncs - fsyncs; n != 1 {
		t.Errorf("a vote has required %d fsyncs", n)
	}
	if err := log.Close(); err != nil {
		t.Error(err)
	}
}
