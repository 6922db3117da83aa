package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// Options are what a Store works with. Log, Stream and Fail are required; Flushed and Applied, by
// GetLog, Rebase, Terms and DeleteRange.
type Options struct {
	Log    *wal.Log
	Stream wal.StreamID
	Fail   func(error) // stops the node: an error of writing has ended the log for good
	// Leads tells whether the entries that Raft stores are those of this node as the leader.
	// Nil: never.
	Leads func() bool
	// SendsEarly tells whether these entries, which Raft has just made, may go out to the
	// followers before they are durable here. Nil: none may.
	SendsEarly func([]*raft.Log) bool
	// Flushed is the group's last flush; false if there is none that knows a configuration.
	Flushed func() (shard.Mark, bool)
	// Applied is the last entry that the state machine has consumed: none up to it is ever
	// overruled.
	Applied  func() uint64
	Observer Observer // of tests; nil: none
}

// Observer hears of what is written.
type Observer interface {
	// Stored and Deleted are called before an operation of a group's log, and done after it; err is
	// its outcome.
	Stored(group uint64, logs []*raft.Log) (done func(err error))
	Deleted(group, first, last uint64) (done func(err error))
}

// Store is a group's Raft log and its stable values: one stream of the node's log.
type Store struct {
	o        Options
	unsynced unsyncedWrites
	// History is of the log's end.
	History History
	reading atomic.Bool // GetLog notes what it reads in History
	// pendingVote has the term of a vote until Set receives the candidate. Only Raft's main goroutine uses it.
	pendingVote []wal.Value
}

// New returns the store of one group.
func New(o *Options) *Store { return &Store{o: *o} }

// SetReading says whether Raft starts, and reads all that is above the last flush: then the store
// learns the log's history from that.
func (s *Store) SetReading(on bool) { s.reading.Store(on) }

// WaitSynced returns once the entries up to index are durable, as far as there are any.
func (s *Store) WaitSynced(index uint64) error { return s.unsynced.wait(index) }

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
)

// TypeGone is that of an entry of which no more than its index and term is known. It must not
// go to a follower, which refuses a request with one.
const TypeGone raft.LogType = 0xff

// errNotFound has the text by which Raft knows a missing key.
var errNotFound = errors.New("not found")

// errMalformed: a stable value is no number.
var errMalformed = errors.New("malformed message")

// IsMonotonic implements raft.MonotonicLogStore: there are no gaps in a stream.
func (*Store) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (s *Store) FirstIndex() (uint64, error) {
	base, last := s.o.Log.Base(s.o.Stream), s.o.Log.Last(s.o.Stream)
	if base >= last {
		return 0, nil
	}
	return base + 1, nil
}

// LastIndex implements raft.LogStore.
func (s *Store) LastIndex() (uint64, error) {
	base, last := s.o.Log.Base(s.o.Stream), s.o.Log.Last(s.o.Stream)
	if base >= last {
		return 0, nil
	}
	return last, nil
}

// GetLog implements raft.LogStore. The entry of the last flush may be gone, but its term is known.
// That is enough for a leader that overrules all above it: it has no other entry to agree on, and a
// snapshot of it would be refused. What the entry held is not known, so it is of TypeGone. Raft
// asks for the entry itself if the log is cut just when it has read the one before.
func (s *Store) GetLog(index uint64, l *raft.Log) error {
	if err := s.unsynced.wait(index); err != nil {
		return err
	}
	e, err := s.o.Log.Get(s.o.Stream, index)
	if errors.Is(err, wal.ErrNotFound) {
		if at, ok := s.o.Flushed(); ok && at.Applied == index && index > 1 {
			*l = raft.Log{Index: index, Term: at.Term, Type: TypeGone}
			return nil
		}
		return raft.ErrLogNotFound
	}
	if err != nil {
		s.o.Fail(err)
		return err
	}
	*l = raft.Log{Index: e.Index, Term: e.Term, Type: raft.LogType(e.Type), Data: e.Data}
	if s.reading.Load() {
		s.History.Note(l)
	}
	return nil
}

// Has tells whether the log holds the entry of this index and term, or has let go of it
// behind a flush: then everything that a snapshot up to it says is here.
func (s *Store) Has(index, term uint64) bool {
	if index <= s.o.Log.Base(s.o.Stream) {
		return true
	}
	e, err := s.o.Log.Get(s.o.Stream, index)
	return err == nil && e.Term == term
}

// Rebase makes a request that follows on an entry which the log has let go of follow on that of
// the last flush: all up to there is committed and here. Raft can't compare the former, and
// would refuse the request for ever: it comes again and again if this node stored what came
// behind an installed state, and the leader was never told.
func (s *Store) Rebase(r *raft.AppendEntriesRequest) {
	if r.PrevLogEntry == 0 || r.PrevLogEntry > s.o.Log.Base(s.o.Stream) {
		return
	}
	at, ok := s.o.Flushed()
	if !ok || r.PrevLogEntry >= at.Applied {
		return
	}
	r.Entries = r.Entries[min(at.Applied-r.PrevLogEntry, uint64(len(r.Entries))):]
	r.PrevLogEntry, r.PrevLogTerm = at.Applied, at.Term
	// Raft would take all that is here for committed up to that, also what was never compared.
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, at.Applied+uint64(len(r.Entries)))
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The entries are durable when it returns, or they
// have their place in the log and are among the unsynced ones.
func (s *Store) StoreLogs(ls []*raft.Log) error {
	if s.o.Leads != nil && s.o.Leads() {
		signTerm(ls)
	}
	entries := make([]wal.Entry, len(ls))
	for i, l := range ls {
		entries[i] = wal.Entry{Stream: s.o.Stream, Index: l.Index, Term: l.Term, Type: uint8(l.Type), Data: l.Data}
	}
	done := func(error) {}
	if s.o.Observer != nil {
		done = s.o.Observer.Stored(uint64(s.o.Stream), ls)
	}
	p, err := s.o.Log.Begin(entries)
	if err == nil && s.o.SendsEarly != nil && s.o.SendsEarly(ls) {
		s.unsynced.add(ls[0].Index, ls[len(ls)-1].Index, p, func(err error) { done(err); _ = s.check(err) })
		return nil
	}
	if err == nil {
		err = errors.Join(p.Wait(), s.unsynced.wait(math.MaxUint64)) // in the log's order
	}
	done(err)
	if err == nil {
		s.History.Note(ls...)
	}
	return s.check(err)
}

// DeleteRange implements raft.LogStore. A range up to the last flush at most is a front that the
// flush has made superfluous, and one that ends behind it a tail that a new leader overrules.
// Where the log ends tells nothing: Raft chooses a front so that TrailingLogs are left of the log
// as it is then, and before the front is cut, by another goroutine, all of them may be overruled.
func (s *Store) DeleteRange(first, last uint64) error {
	if s.o.Observer == nil {
		return s.check(s.deleteRange(first, last))
	}
	done := s.o.Observer.Deleted(uint64(s.o.Stream), first, last)
	err := s.deleteRange(first, last)
	done(err)
	return s.check(err)
}

func (s *Store) deleteRange(first, last uint64) error {
	if err := s.unsynced.wait(math.MaxUint64); err != nil {
		return err
	}
	if at, ok := s.o.Flushed(); ok && last <= at.Applied {
		return s.o.Log.TruncateFront(s.o.Stream, last)
	}
	if first <= s.o.Applied() { // committed after the request was looked at; the next one finds it so
		return ErrDiverged
	}
	s.History.cut(first)
	return s.o.Log.TruncateBack(s.o.Stream, first)
}

// Set implements raft.StableStore.
//
// Raft stores a vote in two calls, first the term and then the candidate, and only the second one writes. That saves an
// fsync in each election. A crash also cannot combine the term with an earlier candidate, to which Raft would grant
// the vote again without checking its log.
func (s *Store) Set(key, val []byte) error {
	value := wal.Value{Key: string(key), Val: bytes.Clone(val)}
	switch value.Key {
	case keyLastVoteTerm:
		s.pendingVote = []wal.Value{value}
		return nil
	case keyLastVoteCand:
		vote := append(s.pendingVote, value)
		s.pendingVote = nil
		return s.check(s.o.Log.SetValues(s.o.Stream, vote...))
	}

	// A heartbeat sets the current term again if it arrives just before an election. It must not wait for the disk
	// while the main goroutine sets the next term.
	if stored, ok := s.o.Log.Value(s.o.Stream, value.Key); ok && bytes.Equal(stored, val) {
		return nil
	}
	return s.check(s.o.Log.SetValues(s.o.Stream, value))
}

// Get implements raft.StableStore.
func (s *Store) Get(key []byte) ([]byte, error) {
	v, ok := s.o.Log.Value(s.o.Stream, string(key))
	if !ok {
		return nil, errNotFound
	}
	return v, nil
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.LittleEndian.AppendUint64(nil, val))
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, errMalformed
	}
	return binary.LittleEndian.Uint64(v), nil
}

func (s *Store) check(err error) error {
	if err != nil && !errors.Is(err, wal.ErrClosed) && !errors.Is(err, ErrDiverged) {
		s.o.Fail(err)
	}
	return err
}

// Keys under which Raft keeps its stable values.
const (
	KeyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// nobody stands where a candidate would in a term in which this node's vote is spent. No node
// has such a name.
const nobody = "@"

// SpendVote makes term a group's current one, in which this node has voted.
func SpendVote(log *wal.Log, stream wal.StreamID, term uint64) error {
	b := EncodeTerm(term)
	return log.SetValues(stream, wal.Value{Key: KeyCurrentTerm, Val: b}, wal.Value{Key: keyLastVoteTerm, Val: b},
		wal.Value{Key: keyLastVoteCand, Val: []byte(nobody)})
}

// EncodeTerm encodes a term as Raft's stable values have it here.
func EncodeTerm(term uint64) []byte { return binary.LittleEndian.AppendUint64(nil, term) }

// ErrDiverged is the answer to a leader that contradicts what was applied.
var ErrDiverged = fmt.Errorf("%w: the entries that the replica has applied differ from the leader's", model.ErrUnavailable)
