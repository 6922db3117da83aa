package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// shardMachine is one shard's replica as the machine of its group.
type shardMachine struct {
	storage *storage
	id      uint64
	r       *engine.Replica
	s       engine.LocalShard
}

func (m *shardMachine) apply(index uint64, data []byte) (any, error) { return m.r.Apply(index, data) }

func (m *shardMachine) freeze() cut { return &shardCut{m: m, c: m.s.Freeze()} }

// shardCut is a frozen generation of the head.
type shardCut struct {
	m    *shardMachine
	c    *shard.FrozenHead
	done bool
}

func (c *shardCut) persist(at shard.Mark) error {
	c.done = true
	return c.m.s.Persist(c.m.storage.ctx, c.c, at)
}

func (c *shardCut) release() {
	if !c.done {
		c.m.s.Unfreeze(c.c)
	}
}

func (m *shardMachine) mark() (shard.Mark, bool) {
	x := m.s.Manifest()
	return x.Mark(), len(x.Configuration) > 0
}

// offer's data: the node to fetch blocks from, behind its length, and the engine's offer.
func (m *shardMachine) offer() ([]byte, shard.Mark, func(), error) {
	o, err := m.s.Offer(m.storage.ctx)
	if err != nil {
		return nil, shard.Mark{}, nil, err
	}
	release := func() {
		if err := o.Release(); err != nil {
			m.storage.opts.Logger.Error("cluster: failed to close a block offered to another replica", "err", err)
		}
	}
	return append(wire.PutBytes(nil, m.storage.opts.Name), o.Data...), o.Manifest.Mark(), release, nil
}

func (m *shardMachine) terms(data []byte) ([]shard.TermStart, error) {
	d := wire.Decode(data)
	if d.Bytes(); d.Bad {
		return nil, rpc.ErrMessage
	}
	return shard.OfferedTerms(d.B)
}

func (m *shardMachine) restore(ctx context.Context, at shard.Mark, data []byte) error {
	d := wire.Decode(data)
	from := string(d.Bytes())
	if d.Bad {
		return rpc.ErrMessage
	}
	fetch, err := m.storage.prepareInstall(ctx, m.id, from, d.B)
	if err != nil {
		return err
	}
	m.storage.opts.Logger.Info("cluster: installing a shard from another node", "shard", m.id, "from", from, "index", at.Applied)
	err = m.r.Install(ctx, d.B, at, fetch)
	if errors.Is(err, model.ErrFailed) {
		m.storage.fail(err)
	}
	return err
}

func (m *shardMachine) fetch(dst, req []byte) ([]byte, error) {
	d := wire.Decode(req)
	name, off, n := string(d.Bytes()), d.Uvarint(), d.Uvarint()
	if err := d.End(); err != nil {
		return nil, err
	}
	return m.s.ReadBlock(dst, name, int64(off), int(min(n, maxFetch)))
}

// metaMachine replicates the metadata of metrics and the records. Its state lies in
// the engine and is durable before apply returns, so that a cut is only its place.
type metaMachine struct {
	storage *storage
	r       *engine.Replicas
}

const metaMarkName = "CLUSTER-META"

// apply's entry holds proposals one behind another, each in JSON: a list of metadata,
// or a model.RecordChange.
func (m *metaMachine) apply(index uint64, data []byte) (any, error) {
	var mds []model.Metadata
	var changes []model.RecordChange
	var of []int // proposal -> its change; -1: a list of metadata
	for d := json.NewDecoder(bytes.NewReader(data)); ; {
		var raw json.RawMessage
		err := d.Decode(&raw)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil && raw[0] == '{' {
			of = append(of, len(changes))
			changes = append(changes, model.RecordChange{})
			err = json.Unmarshal(raw, &changes[len(changes)-1])
		} else if err == nil {
			of = append(of, -1)
			var list []model.Metadata
			err = json.Unmarshal(raw, &list)
			mds = append(mds, list...)
		}
		if err != nil {
			return nil, fmt.Errorf("metadata entry: %w", err)
		}
	}
	return m.store(index, mds, changes, of)
}

func (m *metaMachine) store(index uint64, mds []model.Metadata, changes []model.RecordChange, of []int) (any, error) {
	if err := m.r.StoreMetadata(mds); err != nil {
		return nil, fmt.Errorf("metadata entry: %w", err)
	}
	results, err := m.r.ChangeRecords(index, changes)
	if err != nil {
		return nil, fmt.Errorf("metadata entry: %w", err)
	}
	out := make([]shard.Result, len(of))
	for i, k := range of {
		if k >= 0 {
			out[i] = results[k]
		}
	}
	return out, nil
}

func (m *metaMachine) freeze() cut { return (*metaCut)(m) }

type metaCut metaMachine

// metaMark is what metaMarkName holds: a cut, and a revision that its state has come to.
type metaMark struct {
	shard.Mark
	Revision uint64 `json:"revision,omitempty"` // 0: of an earlier version
}

func (c *metaCut) persist(at shard.Mark) error {
	c.storage.metaMarking.Lock()
	defer c.storage.metaMarking.Unlock()
	if last, ok := (*metaMachine)(c).mark(); ok && at.Applied < last.Applied {
		return shard.ErrSuperseded
	}
	b, err := json.Marshal(&metaMark{at, c.r.Revision()})
	if err != nil {
		return err
	}
	return vfs.WriteFile(c.storage.opts.FS, path.Join(c.storage.opts.Dir, metaMarkName), b)
}

func (*metaCut) release() {}

// mark returns the last cut; none if the state that it covers is lost, see dropLost.
func (m *metaMachine) mark() (_ shard.Mark, ok bool) {
	var at metaMark
	b, err := vfs.ReadFile(m.storage.opts.FS, path.Join(m.storage.opts.Dir, metaMarkName))
	if errors.Is(err, fs.ErrNotExist) {
		return shard.Mark{}, false
	}
	if err == nil {
		err = json.Unmarshal(b, &at)
	}
	if err != nil {
		m.storage.fail(fmt.Errorf("%s: %w", metaMarkName, err))
		return shard.Mark{}, false
	}
	if m.r.Revision() < at.Revision {
		return shard.Mark{}, false
	}
	return at.Mark, true
}

// emptyMeta deletes the local metadata. It removes the mark first, which would otherwise become valid again when
// the new state reaches its revision.
func (st *storage) emptyMeta() error {
	st.metaMarking.Lock()
	defer st.metaMarking.Unlock()
	err := st.opts.FS.Remove(path.Join(st.opts.Dir, metaMarkName))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = st.opts.FS.SyncDir(st.opts.Dir)
	}
	if err != nil {
		return err
	}
	return st.replicas.InstallMeta(&engine.MetaImage{})
}

// metaOffer is an offer's data.
type metaOffer struct {
	engine.MetaImage
	Terms []shard.TermStart `json:"terms,omitempty"`
}

func (m *metaMachine) offer() ([]byte, shard.Mark, func(), error) {
	at, ok := m.mark()
	if !ok {
		return nil, at, nil, fs.ErrNotExist
	}
	b, err := json.Marshal(&metaOffer{m.r.MetaImage(), at.Terms})
	return b, at, func() {}, err
}

func (*metaMachine) terms(data []byte) ([]shard.TermStart, error) {
	var o metaOffer
	if err := json.Unmarshal(data, &o); err != nil {
		return nil, fmt.Errorf("failed to load the metadata from another node: %w", err)
	}
	return o.Terms, nil
}

func (m *metaMachine) restore(_ context.Context, at shard.Mark, data []byte) error {
	var image engine.MetaImage
	if err := json.Unmarshal(data, &image); err != nil {
		return fmt.Errorf("failed to load the metadata from another node: %w", err)
	}
	if err := m.r.InstallMeta(&image); err != nil {
		return err
	}
	if err := (*metaCut)(m).persist(at); err != nil {
		return err
	}
	return m.r.Log().Reset(metaStream, at.Applied)
}

func (*metaMachine) fetch(_, _ []byte) ([]byte, error) { return nil, rpc.ErrMessage }

// machine is what a group replicates. apply, freeze and restore come from one
// goroutine.
type machine interface {
	// apply applies a committed entry and returns what its proposer wants to know.
	apply(index uint64, data []byte) (any, error)
	// freeze cuts the state at the last applied entry, quickly.
	freeze() cut
	// mark returns the place of the last durable cut; false if there is none that
	// knows a configuration.
	mark() (shard.Mark, bool)
	// offer returns what another replica needs to come to the last durable cut. What
	// it refers to stays until release.
	offer() (data []byte, at shard.Mark, release func(), err error)
	// terms returns the term history in an offer's data; nil if it is of an earlier version.
	terms(data []byte) ([]shard.TermStart, error)
	// restore makes the state that of an offer, unless ctx ends.
	restore(ctx context.Context, at shard.Mark, data []byte) error
	// fetch appends to dst the answer to a replica that works on an offer.
	fetch(dst, req []byte) ([]byte, error)
}

// cut is a state on its way to disk.
type cut interface {
	// persist fails with shard.ErrSuperseded if a restore has come between.
	persist(at shard.Mark) error
	release() // after persist, or instead
}
