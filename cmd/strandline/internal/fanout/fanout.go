// Package fanout sends a request to all other nodes of a cluster concurrently. It has no state, and starts
// no goroutine that outlives a call.
package fanout

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// decodedPerByte is the approximate memory of a decoded response, per byte of JSON.
const decodedPerByte = 3

// Cluster reaches the other nodes. See cluster.Node.
type Cluster interface {
	NodeName() string
	Members() map[string]bool
	AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error)
}

// Ask requests a path from all other nodes, and returns their responses and errors by node. The
// responses are JSON, and are charged to the read of ctx. c is nil in standalone mode.
func Ask[T any](ctx context.Context, c Cluster, path string, timeout time.Duration) (responses map[string]T, errs map[string]error) {
	responses, errs = map[string]T{}, map[string]error{}
	if c == nil {
		return responses, errs
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for node := range c.Members() {
		if node == c.NodeName() {
			continue
		}
		wg.Go(func() {
			var v T
			status, body, err := c.AskNode(ctx, node, path, "")
			if err == nil && status != http.StatusOK {
				err = fmt.Errorf("status %d", status)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = budget.Of(ctx).Reserve(decodedPerByte * int64(len(body)))
			}
			if err == nil {
				err = json.Unmarshal(body, &v)
			}
			if err != nil {
				errs[node] = err
			} else {
				responses[node] = v
			}
		})
	}
	wg.Wait()
	return responses, errs
}
