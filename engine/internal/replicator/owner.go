package replicator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal"
)

const (
	objectStateKey = "objects/state"
	// compressedState precedes an objectState that is stored as an S2 block of at most maxStateBytes.
	compressedState, maxStateBytes = "s2", 16 << 20

	// ClaimInterval is how often an idle node verifies its access to the bucket and its ownership.
	ClaimInterval = 10 * time.Minute
	// NodeAbsence is how long a node can make no claim before it is considered to be gone.
	NodeAbsence = 3 * ClaimInterval
	// ClaimTimeout limits a claim, a change of the record, and the time that a listing makes no progress.
	ClaimTimeout = 30 * time.Second
	// keptSessions is the number of a node's sessions that are remembered even without a claim in the
	// bucket, because a request can take effect after its process has ended.
	keptSessions = 8
)

// objectState is the record of what a server or cluster has written to the bucket.
type objectState struct {
	Owner string `json:"owner"` // the ID of the cluster, or of the standalone data directory
	Store string `json:"store"` // the first element of all keys
	Since int64  `json:"since"` // when Store was chosen, in Unix milliseconds
	// Previous is the store that was abandoned for this one, and Reason says why.
	Previous string `json:"previous,omitempty"`
	Reason   string `json:"reason,omitempty"`
	// Emptied is set for ReasonMissing until an audit finds the MountMarker. Releases without that file never set it.
	Emptied bool `json:"emptied,omitempty"`
	// MixedAt is when a node last found that a release without increments had written the record, which removes this
	// field. It is in Unix milliseconds, or neverMixed.
	MixedAt int64 `json:"mixedAt,omitempty"`

	segmentCounts
	Nodes   map[string]nodeClaims `json:"nodes"`
	Streams []streamProgress      `json:"streams"` // one per shard, and then one for the metadata; see stream
}

// encode returns the value of the record. It is JSON, unless the streams of very many shards make that too large.
func (s *objectState) encode() ([]byte, error) {
	text, err := json.Marshal(s)
	if len(text) > model.MaxRecordValue {
		return append([]byte(compressedState), s2.EncodeBetter(nil, text)...), nil
	}
	return text, err
}

// segmentCounts count the events after which even an idle shard needs a section, because only a section
// proves up to which time a shard is complete, and a restore needs that proof for all shards.
type segmentCounts struct {
	Chains   uint64 `json:"chains,omitempty"`   // states that started a chain
	Segments uint64 `json:"segments,omitempty"` // segments that were not empty
}

// nodeClaims are the claims that one node may have written.
type nodeClaims struct {
	Sessions []claimSession `json:"sessions"` // oldest first
	// Confirmed is the key of a recent claim that was seen in the bucket. It is not deleted while it is
	// named here.
	Confirmed string `json:"confirmed,omitempty"`
}

type claimSession struct {
	ID   string `json:"id"`
	Last uint64 `json:"last"` // the highest counter
}

func (n nodeClaims) covers(claim bucket.Key) bool {
	return slices.ContainsFunc(n.Sessions, func(s claimSession) bool { return s.ID == claim.ID && claim.Seq <= s.Last })
}

// hasForeign reports whether another copy of the data directory has written one of the claims.
func (s *objectState) hasForeign(claims []bucket.Key) bool {
	return slices.ContainsFunc(claims, func(claim bucket.Key) bool {
		for _, n := range s.Nodes {
			if n.covers(claim) {
				return false
			}
		}
		return true
	})
}

// lacksClaims reports whether a claim is missing although it was confirmed both before the listing
// and in s.
func (s *objectState) lacksClaims(before *objectState, claims []bucket.Key) bool {
	for name, n := range before.Nodes {
		key, ok := bucket.ParseKey(n.Confirmed)
		if ok && s.Nodes[name].Confirmed == n.Confirmed && !slices.Contains(claims, key) {
			return true
		}
	}
	return false
}

// The values of objectState.Reason.
const (
	ReasonNewOwner = "the data directory was restored, copied or recovered"
	ReasonForeign  = "another copy of the data directory has used the store, or the data directory was rolled back"
	ReasonLostWAL  = "the store contains log entries that the WAL has lost"
	ReasonMissing  = "the bucket does not contain the store's objects, so it was emptied or object-store.url was changed"
)

var (
	errStoreChanged = fmt.Errorf("%w: the store ID has changed", model.ErrUnavailable)
	errUnchanged    = errors.New("the record needs no change")
)

// Owner decides under which store ID this node may publish and delete objects. See Ownership in
// ../bucket/FORMAT.md. It is safe for concurrent use.
type Owner struct {
	env     *Env
	session string
	started time.Time
	// outdated is the store, if any, that was ahead of the WAL when the WAL was opened.
	outdated string

	created  atomic.Pointer[string] // the last store ID that this process chose, which no other has used before
	parsed   atomic.Pointer[parsedState]
	verified atomic.Pointer[verifiedClaim] // the last successful claim of this process
	claiming timing.Mutex                  // held during a claim
}

type parsedState struct {
	rev   uint64
	state *objectState
}

type verifiedClaim struct {
	key    bucket.Key
	at     time.Time
	listed []bucket.Key
}

// newOwner must be called after the WAL is opened and before anything is appended to it.
func newOwner(env *Env) *Owner {
	o := &Owner{env: env, session: bucket.NewID(), started: env.Clock.Now(), claiming: make(timing.Mutex, 1)}
	s := o.read()
	for i := range s.shards() {
		if !env.Replicated && s.stream(i).Limit > env.WAL.Last(wal.StreamID(i)) {
			o.outdated = s.Store
		}
	}
	return o
}

func (o *Owner) node() string {
	_, node := o.env.Member().Identity()
	return node
}

// holds reports whether this node has a complete replica of a shard. A new shard is empty, and has no log,
// until its split is applied here.
func (o *Owner) holds(shard int) bool {
	if env := o.env; shard >= env.Shards.Layout().Base && (env.Shards.All()[shard].Partition() == nil || env.WAL.Last(wal.StreamID(shard)) == 0) {
		return false
	}
	return o.env.Member().Holds(shard) == nil
}

// starting reports whether the node is still starting. The wait is limited, because a node that has only
// some of its shards available can back those up.
func (o *Owner) starting() bool {
	return o.verified.Load() == nil && !o.env.elapsed(o.started, ShipInterval) && !o.ready()
}

func (o *Owner) ready() bool { return o.env.Member().Ready() == nil }

func (o *Owner) emptyState() *objectState {
	return &objectState{Nodes: map[string]nodeClaims{}, Streams: make([]streamProgress, o.env.Shards.Layout().Base+1)}
}

// parse treats an invalid record as missing, which leads to a new store.
func (o *Owner) parse(r model.Record) *objectState {
	s, text := &objectState{}, r.Value
	if compressed, ok := bytes.CutPrefix(text, []byte(compressedState)); ok {
		if n, err := s2.DecodedLen(compressed); err == nil && n <= maxStateBytes {
			text, _ = s2.Decode(nil, compressed) // nil is invalid JSON
		}
	}
	if json.Unmarshal(text, s) != nil || s.Nodes == nil || s.shards() < o.env.Shards.Layout().Base {
		return o.emptyState()
	}
	return s
}

// read returns this node's copy of the record, which may be another owner's. It must not be modified.
func (o *Owner) read() *objectState {
	r := o.env.Records.Record(objectStateKey)
	p := o.parsed.Load()
	if p == nil || p.rev != r.Rev {
		p = &parsedState{r.Rev, o.parse(r)}
		o.parsed.Store(p)
	}
	return p.state
}

// current is like read, but returns an empty state unless the record is this owner's.
func (o *Owner) current() *objectState {
	s := o.read()
	if owner, _ := o.env.Member().Identity(); s.Owner != owner || s.Store == o.outdated {
		return o.emptyState()
	}
	return s
}

var stateTable = recordtable.Raw[[]byte](objectStateKey)

// update changes the record if it still names the store, and returns the result. It calls fn again
// whenever another change came first. If fn returns errUnchanged, nothing is written.
func (o *Owner) update(ctx context.Context, store string, fn func(*objectState) error) (*objectState, error) {
	ctx, cancel := context.WithTimeout(ctx, ClaimTimeout)
	defer cancel()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	var s *objectState
	var editErr error
	_, err := stateTable.Update(ctx, urgentStore{o.env}, objectStateKey, func(row *recordtable.Row[[]byte]) (changed bool, err error) {
		s = o.parse(model.Record{Value: row.Value})
		editErr = errStoreChanged
		if s.Store == store {
			editErr = fn(s)
		}
		if editErr != nil {
			return false, nil
		}
		row.Value, err = s.encode()
		return true, err
	})
	if err != nil {
		return nil, fmt.Errorf("failed to update the record %s: %w", objectStateKey, err)
	}
	if editErr != nil && !errors.Is(editErr, errUnchanged) {
		return nil, editErr
	}
	return s, nil
}

// replaceStore abandons a store for a new one, unless reason returns "" for the latest record. It returns
// errStoreChanged if the store was replaced.
func (o *Owner) replaceStore(ctx context.Context, store string, reason func(*objectState) (string, error)) error {
	s, err := o.update(ctx, store, func(s *objectState) error {
		why, err := reason(s)
		if err != nil {
			return err
		}
		if why == "" {
			return errUnchanged
		}
		*s = *o.emptyState()
		s.Owner, _ = o.env.Member().Identity()
		s.Store = bucket.NewID()
		s.Since = bucket.Millis(o.env.Clock.Now())
		s.MixedAt = neverMixed
		if store != "" {
			s.Previous = store
			s.Reason = why
			s.Emptied = why == ReasonMissing
		}
		return nil
	})
	if err != nil || s.Store == store {
		return err
	}
	o.created.Store(&s.Store)
	log := o.env.Logger.With("object_store", o.env.Name, "store", s.Store)
	if store == "" {
		log.Info("created a store ID for the object store")
	} else {
		log.Warn("switched to a new store ID; objects of the previous store are no longer changed or deleted by this server", "previous", store, "reason", s.Reason)
	}
	return errStoreChanged
}

// bind returns the record, after making sure that it belongs to this owner.
func (o *Owner) bind(ctx context.Context) (*objectState, error) {
	owner, node := o.env.Member().Identity()
	s := o.read()
	switch {
	case owner == "":
		return nil, fmt.Errorf("%w: the cluster has not formed yet", model.ErrUnavailable)
	case s.Store != "" && s.Owner != owner && s.Owner == o.env.DirID(): // a standalone server became a cluster
		return o.update(ctx, s.Store, func(s *objectState) error {
			s.Owner = owner
			for i := range s.Streams {
				if p := &s.Streams[i]; p.Uploader == bucket.StandaloneNode {
					p.Uploader = node
				}
			}
			return nil
		})
	case s.Store == "" || s.Owner != owner:
		return nil, o.replaceStore(ctx, s.Store, func(*objectState) (string, error) { return ReasonNewOwner, nil })
	case s.Store == o.outdated:
		return nil, o.replaceStore(ctx, s.Store, func(*objectState) (string, error) { return ReasonLostWAL, nil })
	}
	return s, nil
}

// Confirm returns the store ID under which this node may publish and delete objects now. The ID changes
// if a second owner appears, so callers must not keep it for later operations.
func (o *Owner) Confirm(ctx context.Context) (store string, err error) {
	s, err := o.claim(ctx, func(*objectState) {})
	if err != nil {
		return "", err
	}
	return s.Store, nil
}

// StoreID returns the current store ID without verifying it, or "" if there is none yet.
func (o *Owner) StoreID() string { return o.current().Store }

// claim is Confirm with an additional change of the record, which it returns. The caller may then publish
// the log entries and states that were committed before the call. fn may be called several times.
func (o *Owner) claim(ctx context.Context, fn func(*objectState)) (*objectState, error) {
	ctx, cancel := context.WithTimeout(ctx, ClaimTimeout)
	defer cancel()
	if err := o.claiming.LockContext(ctx); err != nil {
		return nil, err
	}
	defer o.claiming.Unlock()
	s, err := o.tryClaim(ctx, fn)
	if errors.Is(err, errStoreChanged) {
		return o.tryClaim(ctx, fn)
	}
	return s, err
}

func (o *Owner) tryClaim(ctx context.Context, fn func(*objectState)) (*objectState, error) {
	s, err := o.bind(ctx)
	if err != nil {
		return nil, err
	}
	last := o.verified.Load()
	first := last == nil || last.key.Store != s.Store
	if first { // An outdated copy must not disturb the original with a claim.
		last = &verifiedClaim{}
		if last.listed, err = o.verify(ctx, s); err != nil {
			return nil, err
		}
	}
	key := bucket.Key{Store: s.Store, Kind: bucket.KindClaim, ID: o.session}
	s, err = o.update(ctx, s.Store, func(s *objectState) error {
		key.Seq = o.nextClaim(s, last)
		if s.MixedAt == 0 {
			s.MixedAt = bucket.Millis(o.env.Clock.Now())
		}
		fn(s)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := o.env.putObject(ctx, key, bytes.NewReader(nil), 0); err != nil {
		return nil, err
	}
	listed, err := o.verify(ctx, s)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(listed, key) {
		return nil, fmt.Errorf("the object store does not list %s after storing it; it must provide read-after-write consistency", key)
	}
	last = &verifiedClaim{key, o.env.Clock.Now(), listed}
	if first { // Record the evidence that this is the store's bucket without delay.
		s, err = o.update(ctx, s.Store, func(s *objectState) error { o.nextClaim(s, last); return nil })
		if err != nil {
			return nil, err
		}
	}
	o.verified.Store(last)
	o.deleteOldClaims(ctx, s.Nodes[o.node()], last)
	return s, nil
}

// nextClaim increments this session's counter in s, and records the last verified claim.
func (o *Owner) nextClaim(s *objectState, last *verifiedClaim) uint64 {
	old, own := s.Nodes[o.node()], claimSession{ID: o.session}
	n := nodeClaims{Confirmed: old.Confirmed}
	if last.key.Store != "" {
		n.Confirmed = last.key.String()
	}
	for i, session := range old.Sessions {
		if session.ID == o.session {
			own = session
		} else if i >= len(old.Sessions)-keptSessions || slices.ContainsFunc(last.listed, func(k bucket.Key) bool { return k.ID == session.ID }) {
			n.Sessions = append(n.Sessions, session)
		}
	}
	own.Last++
	n.Sessions = append(n.Sessions, own)
	s.Nodes[o.node()] = n
	return own.Last
}

// verify lists the claims of the store that before names, and replaces the store if they contradict the
// record. In a cluster, a contradiction with an outdated record is resolved when the change conflicts.
func (o *Owner) verify(ctx context.Context, before *objectState) ([]bucket.Key, error) {
	objects, err := o.env.listObjects(ctx, bucket.Prefix(before.Store, bucket.KindClaim))
	if err != nil {
		return nil, err
	}
	var claims []bucket.Key
	for key := range objects {
		claims = append(claims, key)
	}
	return claims, o.replaceStore(ctx, before.Store, func(s *objectState) (string, error) {
		last := o.verified.Load()
		switch {
		case s.hasForeign(claims):
			return ReasonForeign, nil
		case !s.lacksClaims(before, claims):
			return "", nil
		case last != nil && last.key.Store != s.Store && len(claims) == 0: // Otherwise the nodes would take turns.
			return "", fmt.Errorf("another node has moved the cluster to store %s, which is not in %s; set the same object-store.url on all nodes", s.Store, o.env.Name)
		}
		return ReasonMissing, nil
	})
}

// deleteOldClaims deletes this node's superseded claims. Those of earlier processes stay at first, in case
// this process runs on a copy of the data directory and the original has not noticed it yet.
func (o *Owner) deleteOldClaims(ctx context.Context, n nodeClaims, last *verifiedClaim) {
	for _, key := range last.listed {
		if key == last.key || key.String() == n.Confirmed || !n.covers(key) || key.ID != o.session && !o.env.elapsed(o.started, NodeAbsence) {
			continue
		}
		if err := o.env.Store.Delete(ctx, key.String()); err != nil {
			o.env.Logger.Warn("failed to delete an old claim from the object store", "key", key.String(), "err", err)
			return
		}
	}
}
