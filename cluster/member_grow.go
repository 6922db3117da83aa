package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// The folder of a single node becomes the first of a cluster. Raft's own bootstrap refuses a folder
// that has a state, and must: if the other nodes were members from the start, they could elect one
// of themselves, with nothing.
//
// So the cluster begins with this node alone. Each shard gets a manifest with term 1 and that
// configuration. The map has the other nodes on its list from the start. Their folders are empty,
// and they become members as a node does that has lost its folder.
//
// Until Started is noted the folder is still that of a single node as well.

// checkMayGrow rejects standalone data if the peers already have a cluster. Such data can bootstrap a cluster but
// cannot join one, so there would be two clusters that both accept writes.
func (n *Node) checkMayGrow(ctx context.Context) error {
	me := n.identity.get()
	begins := me.Cluster == "" && n.storage.holdsStandaloneData()
	if begins && n.opts.Join != "" {
		return fmt.Errorf("%w: %s contains standalone data, which can bootstrap a cluster (cluster-peers) but cannot join one (cluster-join); empty the directory first",
			ErrIdentity, n.opts.Dir)
	}
	if begins {
		return n.awaitNewPeers(ctx)
	}
	if !me.Alone {
		return nil
	}
	_, err := n.checkNoOtherCluster(ctx, nil)
	return err
}

// awaitNewPeers waits until all peers, except those in Options.Without, report that they belong to no cluster.
// The node does not listen yet, because they would mistake it for a node without data.
func (n *Node) awaitNewPeers(ctx context.Context) error {
	defer n.waitsFor("")
	defer n.opts.reportConversionWait(false)
	began := time.Now()
	var logged time.Time
	var notice []byte
	for {
		missing, err := n.checkNoOtherCluster(ctx, notice)
		if err != nil || len(missing) == 0 {
			return err
		}
		if time.Since(began) >= conversionGrace {
			n.opts.reportConversionWait(true)
			if notice, err = json.Marshal(conversionNotice{Awaited: slices.Collect(maps.Keys(missing))}); err != nil {
				return err
			}
		}
		reason := fmt.Sprintf("waiting to bootstrap a cluster from standalone data; waiting for %s; start the other nodes with empty data directories, "+
			"or list an unavailable one in cluster-without; to join an existing cluster instead, move %s away", strings.Join(slices.Sorted(maps.Values(missing)), ", "), n.opts.Dir)
		n.waitsFor(reason)
		if time.Since(logged) > 5*time.Second {
			n.opts.Logger.Info("cluster: " + reason)
			logged = time.Now()
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(aloneEvery):
		}
	}
}

// watchAlone is the goroutine that stops a cluster which began with this folder once a listed node turns
// out to have another. That ends when a second node has entered: then one that is set up wrongly must not
// stop the rest.
func (n *Node) watchAlone() {
	for saw := uint64(0); n.identity.get().Alone; {
		if len(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining)) > 1 {
			if err := n.identity.change(func(s *self) { s.Alone = false }); err != nil {
				n.fail(err)
			}
			return
		}
		if _, err := n.checkNoOtherCluster(n.ctx, nil); err != nil {
			n.fail(stopError{err})
			return
		}
		if !n.clusterMap.Wait(n.ctx, &saw, aloneEvery) {
			return
		}
	}
}

// checkNoOtherCluster sends each peer a hello with a body, and returns an error if one belongs to another cluster. Otherwise,
// it describes the peers that did not respond and are not in Options.Without, by name.
func (n *Node) checkNoOtherCluster(ctx context.Context, body []byte) (missing map[string]string, _ error) {
	missing = map[string]string{}
	visits, closeLinks := n.visit(ctx)
	defer closeLinks()
	ours := n.identity.get().Cluster
	for _, name := range slices.Sorted(maps.Keys(n.opts.Peers)) {
		if name == n.name {
			continue
		}
		link := visits.Link(name)
		peer, err := helloWith(ctx, link, body)
		if err != nil && !slices.Contains(n.opts.Without, name) {
			missing[name] = link.Awaited()
		}
		if err == nil && peer.Cluster != "" && peer.Cluster != ours {
			return nil, fmt.Errorf("%w: %s contains standalone data, which can bootstrap a cluster, but node %s already belongs to cluster %s; to join that cluster, "+
				"move this directory away and start with an empty one; to bootstrap from this data, stop the other nodes and empty their data directories",
				ErrIdentity, n.opts.Dir, name, peer.Cluster)
		}
	}
	return missing, nil
}

// adoptStandaloneData gives a data directory with standalone data the identity of a one-node cluster.
func (st *storage) adoptStandaloneData() error {
	if st.identity.get().Cluster != "" || !st.holdsStandaloneData() {
		return nil
	}
	return st.identity.change(func(s *self) {
		s.Grown, s.Alone, s.Members = true, true, map[string]string{s.Name: s.Incarnation}
		s.Cluster = clusterID(s.Members)
	})
}

// holdsStandaloneData reports whether there is data but no Raft state.
func (st *storage) holdsStandaloneData() bool {
	if st.identity.get().Restored != nil {
		return false
	}
	// Records count even without samples, because no Raft entry would ever replicate or replace them.
	data := st.replicas.Revision() > 0 && len(st.replicas.Records(placement.Prefix)) == 0
	for i := range st.replicas.Len() {
		if _, ours := st.replicas.Log().Value(wal.StreamID(i), raftlog.KeyCurrentTerm); ours {
			return false
		}
		data = data || st.replicas.Log().Last(wal.StreamID(i)) > 0 || st.replicas.Shard(i).Manifest().Applied > 0
	}
	return data
}

// grow converts standalone data into the initial state of the cluster.
func (st *storage) grow(ctx context.Context) error {
	me := st.identity.get()
	if me.Started || !me.Grown || len(me.Groups) > 0 {
		return nil
	}
	st.opts.Logger.Info("cluster: bootstrapping from standalone data", "id", me.Cluster)
	return st.flushAllWith(ctx, firstConfiguration(me.Members, 0, st.replicas.Len()))
}

// flushAllWith flushes all entries in the WAL, and gives every group the configuration c. The Raft logs start after
// the flushed state, so other replicas receive it as a snapshot.
func (st *storage) flushAllWith(ctx context.Context, c *raft.Configuration) error {
	if err := st.replicas.Settle(ctx, wire.IsMark, withConfiguration(c)); err != nil {
		return err
	}
	for id := range st.allGroups() { // the log may have contained a split
		if st.identity.get().Recovering {
			if err := st.identity.setGroup(id, voter); err != nil {
				return err
			}
		}
	}
	if err := st.settleMeta(c); err != nil {
		return err
	}
	for _, m := range st.machines() {
		if err := st.raiseTermToMark(m.id); err != nil {
			return err
		}
	}
	return nil
}

// withConfiguration returns a function that adds the configuration c to a mark.
func withConfiguration(c *raft.Configuration) func(shard.Mark) shard.Mark {
	return func(at shard.Mark) shard.Mark {
		at.Configuration, at.ConfigurationIndex = raft.EncodeConfiguration(*c), at.Applied
		return at
	}
}

// settleMeta gives the metadata group the configuration c, and starts its Raft log after the stored metadata.
func (st *storage) settleMeta(c *raft.Configuration) error {
	meta, log := &metaMachine{storage: st, r: st.replicas}, st.replicas.Log()
	t, err := tailOf(log, wire.MetaGroup, meta, nil, 0)
	if err != nil {
		return err
	}
	// The index is at least 1, because no entry contains the metadata, and a snapshot is sent only if the log starts
	// after it. It also covers all entries that the records have applied, in case the log has lost its end: a new
	// entry with the same index would be skipped.
	last := max(1, t.end.Index, st.replicas.MetaImage().Applied)
	at := withConfiguration(c)(shard.Mark{Applied: last, Term: max(1, t.end.Term)})
	return errors.Join((*metaCut)(meta).persist(at), log.Reset(metaStream, at.Applied))
}

// raiseTermToMark records a group's term, which a new or lost Raft log lacks.
func (st *storage) raiseTermToMark(id uint64) error {
	at, _ := st.machine(id).mark()
	return raiseTerm(st.replicas.Log(), wal.StreamID(id), max(1, at.Term))
}
