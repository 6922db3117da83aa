package replicator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
)

const (
	// stateInterval is how often the blocks of a shard are checked for changes. The log covers the time between.
	stateInterval = 30 * time.Minute
	// idleStateInterval is the age at which a state is replaced although only the log index has changed.
	idleStateInterval = 24 * time.Hour
)

// stateUploader uploads the manifests and files of shards. Replicas have different files, so each shard keeps
// its uploader for as long as possible, regardless of leadership.
type stateUploader struct {
	env       *Env
	owner     *Owner
	log       *Shipper
	audit     *backupAuditor
	uploading timing.Mutex // guards the following fields
	shards    []shardUploads
	nodes     map[string]seenNode
}

type shardUploads struct {
	checked time.Time         // when the last state was found to be current
	held    time.Time         // when this node last had a replica
	shared  time.Time         // when this node first found that the shard shares blocks with its parent
	sums    map[string]string // the SHA-256 by File.Source, until a state names the files
}

// seenNode is a node's confirmed claim, and when this node first saw it.
type seenNode struct {
	claim string
	since time.Time
}

// grow adds the shards that the uploader does not know yet.
func (u *stateUploader) grow() {
	for len(u.shards) < len(u.env.Shards.All()) {
		u.shards = append(u.shards, shardUploads{held: u.env.Clock.Now()})
	}
}

// takes reports whether this node is the uploader of a shard that it holds, or should become it.
func (u *stateUploader) takes(s *objectState, i int) bool {
	name := s.stream(i).Uploader
	if name == "" || name == u.owner.node() {
		return true
	}
	if seen, ok := u.nodes[name]; !ok || seen.claim != s.Nodes[name].Confirmed {
		u.nodes[name] = seenNode{s.Nodes[name].Confirmed, u.env.Clock.Now()}
	}
	return u.env.elapsed(u.nodes[name].since, s.stream(i).uploaderTimeout())
}

// uploaderTimeout is how long an uploader can be absent before it is replaced. Its successor must upload all
// blocks again, which is worth avoiding only while the shard can be restored. An idle node claims every ClaimInterval.
func (p *streamProgress) uploaderTimeout() time.Duration {
	if p.complete() {
		return NodeAbsence
	}
	return ClaimInterval + 2*ClaimTimeout
}

// releaseTimeout is how long an uploader keeps a shard of which it has no replica. If the shard cannot be restored,
// it waits only for as long as a restart takes, because the replica may have moved to another node.
func (p *streamProgress) releaseTimeout() time.Duration {
	if p.complete() {
		return NodeAbsence
	}
	return ClaimTimeout
}

// uploadDue uploads the states that are due. With now, it does not wait for stateInterval.
func (u *stateUploader) uploadDue(ctx context.Context, now bool) (err error) {
	if err := u.uploading.LockContext(ctx); err != nil {
		return err
	}
	defer u.uploading.Unlock()
	u.grow()
	for i := range u.shards {
		// A failure must not keep the other shards from being uploaded.
		if failure := u.uploadIfDue(ctx, i, now); failure != nil && err == nil {
			err = fmt.Errorf("shard %d: %w", i, failure)
		}
	}
	return err
}

func (u *stateUploader) uploadIfDue(ctx context.Context, i int, now bool) error {
	env, own, state := u.env, &u.shards[i], u.owner.current()
	p, me := state.stream(i), u.owner.node()
	if !u.owner.holds(i) {
		if p.Uploader != me || !env.elapsed(own.held, p.releaseTimeout()) {
			return nil
		}
		return u.assign(ctx, state.Store, i, me, "")
	}
	own.held = env.Clock.Now()
	// Files are uploaded only to a store that this process has claimed, once the start of the chain is known.
	if last := u.owner.verified.Load(); last == nil || last.key.Store != state.Store || p.Shipper == "" || !u.takes(state, i) {
		return nil
	}
	if p.Uploader != me {
		if err := u.assign(ctx, state.Store, i, p.Uploader, me); err != nil || u.owner.current().stream(i).Uploader != me {
			return err
		}
	} else if p.complete() && !now && !env.elapsed(own.checked, stateInterval) {
		return nil
	}
	if p.complete() && u.awaitsRewrite(i) {
		return nil
	}
	m := env.Shards.All()[i].Manifest()
	if !p.complete() || p.State.Blocks != blocksDigest(&m) || p.State.Index < m.Applied && env.elapsed(time.UnixMilli(p.State.Time), idleStateInterval) {
		err := env.Jobs.Run(ctx, budget.JobContinuousBackup, i, func(ctx context.Context) error {
			return u.upload(ctx, state.Store, i, p)
		})
		if errors.Is(err, errSplitNotShipped) {
			return nil
		} else if err != nil {
			return err
		}
	}
	own.checked, own.sums = env.Clock.Now(), nil
	return nil
}

// awaitsRewrite reports whether a shard was split off and still has blocks with its parent's series. The
// bucket has those under the parent, and compaction soon replaces them. If not, the wait ends after a day.
func (u *stateUploader) awaitsRewrite(i int) bool {
	own := &u.shards[i]
	if i < u.env.Shards.Layout().Base || u.env.Shards.All()[i].SharedBytes() == 0 {
		own.shared = time.Time{}
		return false
	}
	if own.shared.IsZero() {
		own.shared = u.env.Clock.Now()
	}
	return !u.env.elapsed(own.shared, idleStateInterval)
}

// assign changes the uploader of a shard, unless another node has done so first.
func (u *stateUploader) assign(ctx context.Context, store string, i int, from, to string) error {
	_, err := u.owner.update(ctx, store, func(s *objectState) error {
		if s.stream(i).Uploader != from {
			return errUnchanged
		}
		s.stream(i).Uploader = to
		return nil
	})
	return err
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// blocksDigest changes when a manifest has other blocks or tier objects.
func blocksDigest(m *shard.Manifest) string {
	text := fmt.Appendln(nil, m.Objects())
	for i := range m.Blocks {
		text = fmt.Appendln(text, m.Blocks[i].Identity())
	}
	return digest(string(text))
}

// errSplitNotShipped postpones a state. A child inherits its parent's last state when the split is shipped,
// so that state must be from before the split.
var errSplitNotShipped = errors.New("the log of the shard has not been uploaded up to its split")

// upload writes a new state of shard i, after the files that the bucket lacks.
func (u *stateUploader) upload(ctx context.Context, store string, i int, p *streamProgress) (err error) {
	env := u.env
	if env.Shards.All()[i].Partition().LastSplit() > p.LastSplit {
		return errSplitNotShipped
	}
	newest, err := u.newestState(ctx, store, i)
	if err != nil {
		return err
	}
	files, err := u.reusableFiles(ctx, newest)
	if err != nil {
		return err
	}
	offer, err := u.offer(ctx, i, p)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, offer.Release()) }()
	state := &bucket.State{Format: env.bucketFormat(), Node: u.owner.node(), Replaces: files.unusable, Key: bucket.Key{Store: store, Kind: bucket.KindState, Shard: i,
		Seq: newest.Seq + 1, Index: offer.Manifest.Applied, Time: u.log.now(), ID: bucket.NewID()}}
	if state.LastSplit = offer.Manifest.Partition.LastSplit(); state.LastSplit > p.LastSplit {
		return errSplitNotShipped
	}
	if state.Offer, _, err = offer.Split(); err != nil {
		return err
	}
	for _, o := range catalog.TierRefs(&offer.Manifest) {
		state.Objects = append(state.Objects, o.Key.String())
	}
	for _, f := range offer.Files() {
		file, err := u.uploadFile(ctx, offer, f, files)
		if err != nil {
			return err
		}
		state.Files = append(state.Files, file)
	}
	if !p.complete() {
		if err := u.audit.checkNewChain(ctx, state.Key, &offer.Manifest); err != nil {
			return err
		}
	}
	if err := u.publish(ctx, state, blocksDigest(&offer.Manifest)); err != nil {
		return err
	}
	env.Logger.Info("uploaded a shard to the object store", "shard", i, "index", state.Key.Index, "files", len(state.Files), "uploaded_bytes", files.uploaded)
	return nil
}

// offer pins the shard's files, at an index from which the shipped log continues.
func (u *stateUploader) offer(ctx context.Context, i int, p *streamProgress) (offer *shard.Offer, err error) {
	s := u.env.Shards.All()[i]
	if s.Manifest().Applied < p.Start {
		err = u.env.Flush(ctx, i)
	}
	if err == nil {
		offer, err = s.Offer(ctx)
	}
	if err != nil {
		return nil, err
	}
	if offer.Manifest.Applied < p.Start || !u.owner.holds(i) {
		return nil, errors.Join(fmt.Errorf("%w: this replica has not reached entry %d", model.ErrUnavailable, p.Start), offer.Release())
	}
	return offer, nil
}

// newestState returns the key of a state with the shard's highest generation, which is 0 if there is none.
func (u *stateUploader) newestState(ctx context.Context, store string, i int) (bucket.Key, error) {
	newest := bucket.Key{Store: store, Shard: i}
	states, err := u.env.listObjects(ctx, bucket.ShardPrefix(store, bucket.KindState, i))
	for key := range states {
		if key.Seq > newest.Seq || key.Seq == newest.Seq && key.ID > newest.ID {
			newest = key
		}
	}
	return newest, err
}

// storedFiles are the files in the bucket that the next state may refer to.
type storedFiles struct {
	next     bucket.Key // of a new file, without its ID
	bySource map[string]bucket.Key
	bySum    map[string]bucket.Key
	sizes    map[bucket.Key]int64 // of the files that are neither archived nor known to be corrupt
	uploaded int64                // bytes
	unusable string               // the key of the newest state, if it cannot be read
}

// reusableFiles finds the files that the garbage collector keeps: those of the newest state, and those that
// an interrupted attempt has uploaded for the next one. Unusable files are uploaded again.
func (u *stateUploader) reusableFiles(ctx context.Context, newest bucket.Key) (_ *storedFiles, err error) {
	files := &storedFiles{next: bucket.Key{Store: newest.Store, Kind: bucket.KindFile, Shard: newest.Shard, Seq: newest.Seq + 1},
		bySource: map[string]bucket.Key{}, bySum: map[string]bucket.Key{}, sizes: map[bucket.Key]int64{}}
	listings, err := catalog.List(ctx, u.env.Store, bucket.ShardPrefix(newest.Store, bucket.KindFile, newest.Shard))
	if err != nil {
		return nil, err
	}
	corrupt := u.env.auditFinding(newest.Store, newest.Shard).Corrupt
	for _, o := range listings[newest.Store] {
		if !o.Archived && !slices.Contains(corrupt, o.Key) {
			files.sizes[o.Key] = o.Size
		}
		if o.Seq == files.next.Seq {
			files.bySum[o.ID] = o.Key
		}
	}
	if newest.Seq == 0 {
		return files, nil
	}
	state, err := u.ReadState(ctx, newest)
	if err != nil {
		return nil, err
	}
	if state.Key != newest {
		files.unusable = newest.String()
	}
	for _, f := range state.Files {
		files.bySource[f.Source], files.bySum[f.Key.ID] = f.Key, f.Key
	}
	return files, nil
}

// ReadState returns an empty state if the object is unusable, so that the backup continues without it.
func (u *stateUploader) ReadState(ctx context.Context, key bucket.Key) (state *bucket.State, err error) {
	for range 2 { // Corruption in transit must not cause a full upload.
		var b []byte
		b, err = objstore.ReadAll(ctx, u.env.Store, key.String(), bucket.MaxBytes)
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("failed to read %s: %w", key, err)
		}
		if state, err = bucket.DecodeState(key, b); err == nil {
			return state, nil
		}
	}
	u.env.Logger.Warn("failed to read the previous backup of a shard; uploading all of its blocks again", "key", key.String(), "err", err)
	return &bucket.State{}, nil
}

// uploadFile uploads a file unless the bucket has it. It does not read a file that it recognizes.
func (u *stateUploader) uploadFile(ctx context.Context, offer *shard.Offer, f shard.OfferedFile, stored *storedFiles) (bucket.File, error) {
	own := &u.shards[stored.next.Shard]
	file := bucket.File{Name: f.Name, Size: f.Size, Source: digest(u.env.DirID() + " " + f.Identity)}
	found := func(key bucket.Key, ok bool) bool {
		size, usable := stored.sizes[key]
		file.Key = key
		return ok && usable && size == f.Size
	}
	if key, ok := stored.bySource[file.Source]; found(key, ok) {
		return file, nil
	}
	if key, ok := stored.bySum[cmp.Or(f.SHA256, own.sums[file.Source])]; found(key, ok) {
		return file, nil
	}
	err := offer.UseFile(ctx, f.Name, func(r io.ReaderAt) error {
		sum, err := fileSHA256(ctx, f, r)
		if err != nil {
			return err
		}
		if own.sums == nil {
			own.sums = map[string]string{}
		}
		own.sums[file.Source] = sum
		key, known := stored.bySum[sum]
		if found(key, known) {
			return nil
		}
		if !known { // Otherwise the upload replaces the unusable object, which also repairs earlier states.
			file.Key = stored.next
			file.Key.ID = sum
		}
		stored.uploaded += f.Size
		return u.env.putObject(ctx, file.Key, r, f.Size)
	})
	return file, err
}

// fileSHA256 returns the recorded hash of a file, or computes it from r.
func fileSHA256(ctx context.Context, f shard.OfferedFile, r io.ReaderAt) (string, error) {
	if f.SHA256 != "" {
		return f.SHA256, nil
	}
	h := sha256.New()
	for rest := io.NewSectionReader(r, 0, f.Size); ; {
		if _, err := io.CopyN(h, rest, 16<<20); errors.Is(err, io.EOF) {
			return hex.EncodeToString(h.Sum(nil)), nil
		} else if err != nil || ctx.Err() != nil {
			return "", errors.Join(err, context.Cause(ctx))
		}
	}
}

// publish writes a state whose files are in the bucket, if nothing has invalidated it during their upload.
func (u *stateUploader) publish(ctx context.Context, state *bucket.State, blocks string) error {
	env, key := u.env, state.Key
	s, err := u.owner.claim(ctx, func(s *objectState) {
		s.stream(key.Shard).Limit = max(s.stream(key.Shard).Limit, key.Index)
	})
	if err != nil {
		return err
	}
	if s.Store != key.Store {
		return errStoreChanged
	}
	newest, err := u.newestState(ctx, key.Store, key.Shard)
	if err != nil {
		return err
	}
	if newest.Seq+1 != key.Seq || s.stream(key.Shard).Uploader != state.Node {
		return fmt.Errorf("%w: another upload of the shard has superseded this one", model.ErrUnavailable)
	}
	if err := env.putEncoded(ctx, key, state.Encode); err != nil {
		return err
	}
	_, err = u.owner.update(ctx, key.Store, func(s *objectState) error {
		if p := s.stream(key.Shard); p.Uploader == state.Node {
			if !p.complete() {
				s.Chains++
			}
			p.State = &publishedState{Index: key.Index, Time: key.Time, Blocks: blocks}
		}
		return nil
	})
	return err
}
