package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxAskBytes = 16 << 20 // of an answer
	maxAskPath  = 64 << 10 // of a path and query
)

// Answerer answers a GET of the HTTP API on another node's behalf, which has checked who
// asks: the status and the body. Which paths it serves is for it to say.
type Answerer func(ctx context.Context, path, query string) (status int, body []byte)

// Answer sets who answers what other nodes ask with AskMetadataLeader and AskNode.
func (n *Node) Answer(a Answerer) { n.answerer.Store(&a) }

// AskMetadataLeader asks the leader of the metadata's group for path?query. It asks again if the
// node that was asked does not answer, or leads no more. After 5 s it gives up, or once this node
// reaches no majority. The error is model.ErrUnavailable then.
func (n *Node) AskMetadataLeader(ctx context.Context, path, query string) (status int, body []byte, err error) {
	if len(path)+len(query) > maxAskPath {
		return 0, nil, fmt.Errorf("%w: the path and query are too large to forward (%d bytes)", model.ErrLimit, len(path)+len(query))
	}
	ctx, cancel := n.liveness.WithQuorum(ctx, askWait, []uint64{wire.MetaGroup})
	defer cancel()
	data := wire.PutBytes(wire.PutBytes(nil, path), query)
	for {
		b, err := n.askLeading(ctx, data)
		if err == nil {
			return parseAnswer(b)
		}
		if !errors.Is(err, model.ErrUnavailable) || peers.Pause(ctx) != nil {
			return 0, nil, err
		}
	}
}

// AskNode sends one request for path?query to a member, which may be this node.
func (n *Node) AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error) {
	if len(path)+len(query) > maxAskBytes {
		return 0, nil, fmt.Errorf("%w: the path and query are too large to forward (%d bytes)", model.ErrLimit, len(path)+len(query))
	}
	b, err := n.peers.Call(ctx, name, rpc.KindAskNode, wire.MetaGroup, wire.PutBytes(wire.PutBytes(nil, path), query))
	if err != nil {
		return 0, nil, err
	}
	return parseAnswer(b)
}

// Members returns the members of the cluster, and whether each should be spared work. That is the case if it is being
// drained, or has no shards and therefore cannot enforce the cardinality limits on what it writes.
func (n *Node) Members() map[string]bool {
	m, spared := n.clusterMap.Current(), map[string]bool{}
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		spared[name] = m.Nodes[name].State == placement.StateDraining || m.Replicas(name) == 0
	}
	return spared
}

// askLeading is one attempt to ask.
func (n *Node) askLeading(ctx context.Context, data []byte) ([]byte, error) {
	l, err := n.leaders.find(ctx, wire.MetaGroup)
	if err != nil {
		return nil, err
	}
	var groups []*group
	if g := n.groups.get(wire.MetaGroup); g != nil {
		groups = append(groups, g)
	}
	ctx, cancel := n.leaders.whileLed(ctx, l.name, groups)
	defer cancel()
	b, err := n.peers.Call(ctx, l.name, rpc.KindAsk, wire.MetaGroup, data)
	if err != nil {
		n.leaders.forget(wire.MetaGroup)
	}
	return b, err
}

func parseAnswer(b []byte) (status int, body []byte, err error) {
	d := wire.Decode(b)
	code, body := d.Uvarint(), d.Bytes()
	if code < 100 || code > 599 {
		return 0, nil, rpc.ErrMessage
	}
	return int(code), body, d.End()
}

func (n *Node) answerAsk(ctx context.Context, kind rpc.Kind, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	path, query := string(d.Bytes()), string(d.Bytes())
	if err := d.End(); err != nil {
		return nil, err
	}
	a := n.answerer.Load()
	if a == nil || kind == rpc.KindAsk && !n.LeadsMetadata() {
		return nil, wire.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	status, body := (*a)(ctx, path, query)
	if len(body) > maxAskBytes {
		return nil, fmt.Errorf("%w: the response is too large to forward (%d bytes)", model.ErrLimit, len(body))
	}
	return wire.PutBytes(wire.PutUvarints(nil, uint64(status)), body), nil
}
