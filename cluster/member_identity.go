package cluster

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	identityName    = "CLUSTER"
	identityVersion = 1
	// restoredVersion is the version from a restore until the first start. An earlier release would take the
	// restored shards for all data of a standalone server.
	restoredVersion = 2
	preface         = "SLCL\x01" // magic and version of the protocol
)

// self is what a node knows of itself and its cluster; it lies in the data folder.
type self struct {
	Version     int    `json:"version"`
	Name        string `json:"name"`
	Incarnation string `json:"incarnation"` // random, of this data folder
	// Cluster is empty until the cluster has formed; Members are those that formed it,
	// name to incarnation.
	Cluster string            `json:"cluster,omitempty"`
	Members map[string]string `json:"members,omitempty"`
	// CreationLevel is the feature level that all Members supported, if they bootstrapped the cluster without data.
	// See engine.CreationLevel.
	CreationLevel int `json:"creationLevel,omitempty"`
	// CreationDefaults is the generation of defaults that they all supported. See engine.CreationDefaults.
	CreationDefaults int `json:"creationDefaults,omitempty"`
	// Addresses are those of the nodes when this one entered.
	Addresses map[string]string `json:"addresses,omitempty"`
	// Grown says that the cluster began with the folder of a single node, its only one of
	// Members, and that the others come into it with empty ones. All nodes know it, so that
	// any lets the next one in.
	Grown bool `json:"grown,omitempty"`
	// Alone says that this is that folder, and that no other node has entered yet.
	Alone bool `json:"alone,omitempty"`
	// Without are the nodes that this folder has agreed to leave out when the cluster forms; see
	// member_without.go. They come in later. Founding is the id of the one cluster for which it has
	// agreed; earlier versions wrote none.
	Without  []string `json:"without,omitempty"`
	Founding string   `json:"founding,omitempty"`
	// Restored is set if Restore has created the data directory; see member_restore.go.
	Restored *restored `json:"restored,omitempty"`
	// Recovering says that Recover has begun and not ended.
	Recovering bool `json:"recovering,omitempty"`
	// Fenced are the nodes that a live recovery has removed (see member_quorum.go), and this node after Retire.
	Fenced []raft.ServerID `json:"fenced,omitempty"`
	// Started says that every group has its first configuration. Before that no vote
	// was given and nothing acknowledged.
	Started bool `json:"started,omitempty"`
	// Floors, by group: see logrecovery.go.
	Floors map[uint64]raftlog.Position `json:"floors,omitempty"`
	// Lost says up to which entry the shards are empty that were damaged beyond use.
	Lost map[uint64]uint64 `json:"lost,omitempty"`
	// Groups are those of which this folder has a replica, or still has files.
	Groups map[uint64]replicaState `json:"groups,omitempty"`
}

// replicaState is what a node must remember of its replica of a group.
type replicaState string

const (
	learner replicaState = "learner" // it has no vote: it may begin with nothing
	voter   replicaState = "voter"   // it may have a vote: it must never begin with nothing
	leaving replicaState = "leaving" // it is a replica no longer, and its files go
)

// founded tells whether this folder is one of those that formed the cluster.
func (s *self) founded() bool { return s.Members[s.Name] == s.Incarnation }

// setGroup notes what has become of a replica; "" when nothing is left of it.
func (id *identity) setGroup(group uint64, state replicaState) error {
	if id.get().Groups[group] == state {
		return nil
	}
	return id.change(func(s *self) { s.setGroup(group, state) })
}

// addGroup is setGroup for a replica that a split may be creating concurrently.
func (id *identity) addGroup(group uint64, state replicaState) error {
	return id.change(func(s *self) { s.setGroup(group, cmp.Or(s.Groups[group], state)) })
}

func (s *self) setGroup(group uint64, state replicaState) {
	s.Groups = maps.Clone(s.Groups)
	if s.Groups == nil {
		s.Groups = map[uint64]replicaState{}
	}
	if s.Groups[group] = state; state == "" {
		delete(s.Groups, group)
	}
}

// identity is self and its file. Who reads it does not wait for the disk: reads of shards and what
// nodes ask each other come by here.
type identity struct {
	fs       vfs.FS
	dir      string
	changing sync.Mutex // held by the one that writes the file
	now      atomic.Pointer[self]
}

// identityRemedy is what to do about an identity that is damaged: nobody else has it.
const identityRemedy = "empty the whole data directory so that the node rejoins under a new ID and fetches its data from the other nodes; if there are no other nodes, restore a backup"

// loadIdentity reads the folder's identity or makes a new one.
func loadIdentity(o *Options) (*identity, error) {
	id, s := &identity{fs: o.FS, dir: o.Dir}, &self{}
	id.now.Store(s)
	file := path.Join(o.Dir, identityName)
	err := s.read(o.FS, file)
	if errors.Is(err, fs.ErrNotExist) {
		if err := o.MayForm(); err != nil {
			return nil, err
		}
		return id, id.change(func(s *self) {
			*s = self{Version: identityVersion, Name: o.Name, Incarnation: newIncarnation()}
		})
	}
	if err != nil {
		return nil, err
	}
	switch {
	case s.Version != identityVersion && s.Version != restoredVersion:
		return nil, fmt.Errorf("%w: %s: unsupported version %d; run the version of strandline that wrote it; if the file is corrupt, %s", ErrIdentity, file, s.Version, identityRemedy)
	case s.Recovering && !o.recovering:
		return nil, fmt.Errorf("%w: %s: `strandline cluster recover` was interrupted; run it again", ErrIdentity, file)
	case s.Name != o.Name && !o.recovering:
		return nil, fmt.Errorf("%w: %s is the data directory of node %q, not %q; correct cluster-node, or give this node its own directory; if %s is corrupt, %s",
			ErrIdentity, o.Dir, s.Name, o.Name, file, identityRemedy)
	case s.fenced() && !o.recovering:
		return nil, errFenced(o.Dir)
	case s.Cluster == "":
		return id, o.MayForm()
	}
	return id, nil
}

// read decodes an identity file.
func (s *self) read(fsys vfs.FS, file string) error {
	b, err := vfs.ReadFile(fsys, file)
	if err != nil {
		return err
	}
	if err := errors.Join(vfs.VerifyChecksum(b), json.Unmarshal(b, s)); err != nil {
		return fmt.Errorf("%w: %s is corrupt (%w); %s", ErrIdentity, file, err, identityRemedy)
	}
	return nil
}

// AbsentShards returns the shards, out of count, of which the data directory of a stopped server has no complete
// replica. A standalone directory has all shards.
func AbsentShards(fsys vfs.FS, dir string, count int) (absent []int, _ error) {
	var s self
	if err := s.read(fsys, path.Join(dir, identityName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i := range count {
		if !s.hasShard(i) {
			absent = append(absent, i)
		}
	}
	return absent, nil
}

// hasShard reports whether the data directory has a complete replica of shard i.
func (s *self) hasShard(i int) bool {
	switch {
	case s.Groups != nil:
		_, lost := s.Lost[uint64(i)]
		return s.Groups[uint64(i)] == voter && !lost
	case s.Restored != nil:
		_, restored := s.Restored.Shards[i]
		return restored
	}
	return true
}

// newIncarnation returns a random ID for a data directory.
func newIncarnation() string {
	var random [8]byte
	_, _ = rand.Read(random[:]) // It never fails.
	return hex.EncodeToString(random[:])
}

func (id *identity) get() self { return *id.now.Load() }

// change alters the identity durably.
func (id *identity) change(fn func(*self)) error {
	id.changing.Lock()
	defer id.changing.Unlock()
	next := id.get()
	fn(&next)
	b, err := json.MarshalIndent(&next, "", "  ")
	if err != nil {
		return err
	}
	if err := vfs.WriteFile(id.fs, path.Join(id.dir, identityName), vfs.AddChecksum(b)); err != nil {
		return err
	}
	id.now.Store(&next)
	return nil
}

// ClusterID returns the ID of the node's cluster, or "" until the cluster has formed.
func (n *Node) ClusterID() string { return n.identity.get().Cluster }

// Identity implements engine.Committer.
func (n *Node) Identity() (owner, node string) { return n.ClusterID(), n.name }

// NodeName returns this node's name, which is unique in the cluster.
func (n *Node) NodeName() string { return n.name }

// clusterID follows from who forms the cluster, so that all come to the same.
func clusterID(members map[string]string) string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		fmt.Fprintf(h, "%s=%s\n", name, members[name])
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// greeting is what a dialling node says of itself.
type greeting struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster,omitempty"`
	Address string `json:"address,omitempty"` // where it listens
	To      string `json:"to,omitempty"`      // whom it means to reach; empty: whoever is there
	startsSaid
}

// sendGreeting greets as this node of its cluster.
func (id *identity) sendGreeting(conn net.Conn, address, to string, said startsSaid) error {
	s := id.get()
	return greeting{s.Name, s.Cluster, address, to, said}.send(conn)
}

// send opens a connection: preface, length (2 bytes), greeting as JSON.
func (g greeting) send(conn net.Conn) error {
	b, err := json.Marshal(g)
	if err != nil {
		return err
	}
	out := binary.LittleEndian.AppendUint16([]byte(preface), uint16(len(b)))
	_, err = conn.Write(append(out, b...))
	return err
}

// readGreeting reads what a dialling node says.
func (id *identity) readGreeting(conn net.Conn) (g greeting, err error) {
	if err := conn.SetReadDeadline(time.Now().Add(prefaceWait)); err != nil {
		return g, err
	}
	head := make([]byte, len(preface)+2)
	if _, err := io.ReadFull(conn, head); err != nil {
		return g, err
	}
	if string(head[:len(preface)]) != preface {
		return g, fmt.Errorf("%w: the peer is not a compatible Strandline node, or it has cluster-tls-cert set and this node does not", ErrIdentity)
	}
	b := make([]byte, binary.LittleEndian.Uint16(head[len(preface):]))
	if _, err := io.ReadFull(conn, b); err != nil {
		return g, err
	}
	if err := json.Unmarshal(b, &g); err != nil {
		return g, fmt.Errorf("%w: %w", ErrIdentity, err)
	}
	if err := rpc.CheckName(conn, g.Name); err != nil {
		return g, err
	}
	if err := id.admits(&g); errors.Is(err, ErrIdentity) {
		return g, err
	}
	return g, conn.SetReadDeadline(time.Time{})
}

// admits returns nil if a greeted node is of our cluster.
func (id *identity) admits(g *greeting) error {
	s := id.get()
	ours := s.Cluster
	switch {
	case g.To != "" && g.To != s.Name:
		return fmt.Errorf("%w: node %s expects %s at this address, but this node is %s; check its cluster-peers", ErrIdentity, g.Name, g.To, s.Name)
	case ours == "" || g.Cluster == "":
		return errForming
	case ours != g.Cluster:
		return fmt.Errorf("%w: node %s belongs to cluster %s, but this node belongs to %s; check cluster-peers and cluster-join, or empty the data directory of the node that should change clusters", errOtherCluster, g.Name, g.Cluster, ours)
	}
	return nil
}
