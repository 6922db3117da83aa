package httpjson

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
)

// Leader reaches the leader of the metadata group. See topology.Node.
type Leader interface {
	AskMetadataLeader(ctx context.Context, path, query string) (status int, body []byte, err error)
}

// Nodes reaches a member of the cluster by name. See topology.Node.
type Nodes interface {
	AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error)
}

// Cluster reaches all members of the cluster. See topology.Node.
type Cluster interface {
	Nodes
	NodeName() string
	Members() map[string]bool
}

// Peers reaches the other nodes that may have scrape targets or rule groups.
type Peers interface {
	// AskPeers returns the bodies of the successful responses, and the names of the nodes that failed.
	AskPeers(ctx context.Context, path, query string) (bodies [][]byte, failed []string)
}

// OnLeader sends the call to the leader of the metadata group. If the leader rejects it, the error is a *StatusError.
func (c Call[Q, R]) OnLeader(ctx context.Context, leader Leader, query Q) (R, error) {
	return c.send(ctx, query, leader.AskMetadataLeader)
}

// OnNode sends the call to one node. If that node rejects it, the error is a *StatusError.
func (c Call[Q, R]) OnNode(ctx context.Context, nodes Nodes, name string, query Q) (R, error) {
	return c.send(ctx, query, func(ctx context.Context, path, query string) (int, []byte, error) {
		return nodes.AskNode(ctx, name, path, query)
	})
}

// OnNodes sends the call to the named nodes concurrently. Each name is a key of exactly one of the results.
func (c Call[Q, R]) OnNodes(ctx context.Context, nodes Nodes, names []string, query Q) (map[string]R, map[string]error) {
	responses := map[string]R{}
	errs := map[string]error{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() {
			response, err := c.OnNode(ctx, nodes, name, query)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[name] = err
			} else {
				responses[name] = response
			}
		})
	}
	wg.Wait()
	return responses, errs
}

// OnOthers is OnNodes for all members except this node.
func (c Call[Q, R]) OnOthers(ctx context.Context, cluster Cluster, query Q) (map[string]R, map[string]error) {
	others := slices.Collect(maps.Keys(cluster.Members()))
	others = slices.DeleteFunc(others, func(name string) bool { return name == cluster.NodeName() })
	return c.OnNodes(ctx, cluster, others, query)
}

// OnPeers sends the call to the peers. It returns the responses that it could decode,
// the names of the nodes that did not respond successfully, and the first decoding error.
func (c Call[Q, R]) OnPeers(ctx context.Context, peers Peers, query Q) (responses []R, failed []string, err error) {
	text, err := encodeQuery(query)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	bodies, failed := peers.AskPeers(ctx, c.Path, text)
	for _, body := range bodies {
		response, decodeErr := c.decodeResponse(ctx, body)
		if decodeErr != nil {
			err = cmp.Or(err, decodeErr)
			continue
		}
		responses = append(responses, response)
	}
	return responses, failed, err
}

type transport func(ctx context.Context, path, query string) (status int, body []byte, err error)

func (c Call[Q, R]) send(ctx context.Context, query Q, request transport) (response R, _ error) {
	text, err := encodeQuery(query)
	if err != nil {
		return response, err
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	status, body, err := request(ctx, c.Path, text)
	if err != nil {
		return response, err
	}
	if status != http.StatusOK {
		return response, &StatusError{Status: status, Body: string(body)}
	}
	return c.decodeResponse(ctx, body)
}

func (c Call[Q, R]) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.Timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.Timeout)
}
