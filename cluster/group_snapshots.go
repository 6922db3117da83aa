package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/shard"
)

// snapshots is a group's raft.SnapshotStore: the machine's own durable state.
type snapshots struct {
	m            machine
	log          *raftlog.Store
	cutOverruled func(from uint64) // by a state that the leader sends; see repair_diverged.go
	mu           struct {
		sync.Mutex
		staged *sink // received, not yet restored
	}
}

var _ raft.SnapshotStore = (*snapshots)(nil)

func meta(m *shard.Mark, size int) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: 1, ID: fmt.Sprintf("%d-%d", m.Applied, m.Term), Index: m.Applied, Term: m.Term, Size: int64(size),
		Configuration: raft.DecodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex,
	}
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	m, ok := s.m.mark()
	if !ok {
		return nil, nil
	}
	return []*raft.SnapshotMeta{meta(&m, 0)}, nil
}

// Open implements raft.SnapshotStore: for an id that was just received what was
// received, once, otherwise an offer of our own for another replica.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	k := s.mu.staged
	if k != nil && k.ID() == id {
		s.mu.staged = nil
	}
	s.mu.Unlock()
	if k != nil && k.ID() == id {
		return meta(&k.at, k.buf.Len()), &received{Reader: bytes.NewReader(k.buf.Bytes()), at: k.at}, nil
	}
	data, at, release, err := s.m.offer()
	if err != nil {
		return nil, nil, err
	}
	return meta(&at, len(data)), &offered{Reader: bytes.NewReader(data), release: sync.OnceFunc(release)}, nil
}

// received is a snapshot from the leader.
type received struct {
	*bytes.Reader
	at shard.Mark
}

// Close implements io.Closer.
func (*received) Close() error { return nil }

// offered is a snapshot for a follower.
type offered struct {
	*bytes.Reader
	release func()
}

// Close implements io.Closer. It is idempotent.
func (o *offered) Close() error { o.release(); return nil }

// Create implements raft.SnapshotStore. A received snapshot has its own terms; see fsm.Restore.
func (s *snapshots) Create(_ raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{s: s, at: shard.Mark{Applied: index, Term: term, Configuration: raft.EncodeConfiguration(c),
		ConfigurationIndex: configIndex, Terms: s.log.Terms(index)}}, nil
}

// sink is a raft.SnapshotSink. Our own cuts only take its place in the log (see
// fsmCut); a received snapshot is written into it.
type sink struct {
	s   *snapshots
	at  shard.Mark
	buf bytes.Buffer
}

// Write implements io.Writer. What is written comes from a leader. Raft would drop the whole log
// for it, acknowledged entries above it included. So two kinds are refused:
//
//  1. One that came late, and says only what the log has (see group.covers).
//  2. One that overrules the end of the log. Raft never looks for the end of its log again, so the
//     replica cuts its log and begins anew.
func (k *sink) Write(b []byte) (int, error) {
	if k.buf.Len() > 0 {
		return k.buf.Write(b)
	}
	if k.s.log.Has(k.at.Applied, k.at.Term) {
		return 0, errCovered
	}
	if last, err := k.s.log.LastIndex(); err != nil || last >= k.at.Applied {
		if err == nil {
			k.s.cutOverruled(k.at.Applied)
		}
		return 0, errors.Join(errOverruled, err)
	}
	return k.buf.Write(b)
}

// Close implements io.Closer.
func (k *sink) Close() error {
	if k.buf.Len() > 0 {
		k.s.mu.Lock()
		k.s.mu.staged = k
		k.s.mu.Unlock()
	}
	return nil
}

// ID implements raft.SnapshotSink.
func (k *sink) ID() string { return fmt.Sprintf("%d-%d", k.at.Applied, k.at.Term) }

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error { return nil }
