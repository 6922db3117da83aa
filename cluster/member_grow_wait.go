package cluster

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
)

// A node with standalone data waits for all of its peers, and the new peers wait for that node. A script may start each
// node only after the previous one is ready, so these nodes report their wait to Options.OnConversionWait. The last peer
// never does, so a script that has waited for all nodes has a running cluster.

// conversionGrace is how long a node with standalone data waits before it reports that. Nodes that start together
// therefore become ready only when they can serve requests.
const conversionGrace = 3 * time.Second

// conversionNotice is the body of the hellos that a node with standalone data sends after conversionGrace.
type conversionNotice struct {
	Awaited []string `json:"awaited"` // the peers that did not respond to the previous hellos
}

// noteConversion handles the body of a hello from a node that is not a member.
func (n *Node) noteConversion(body []byte) {
	var notice conversionNotice
	if json.Unmarshal(body, &notice) != nil || len(notice.Awaited) == 0 || slices.Contains(notice.Awaited, n.name) {
		return
	}
	n.conversionNoted.Store(new(time.Now()))
}

// awaitsConversion reports whether a node with standalone data is still waiting for peers other than this node.
func (n *Node) awaitsConversion() bool {
	longestRound := aloneEvery + time.Duration(len(n.opts.Peers)+1)*peers.HelloWait
	noted := n.conversionNoted.Load()
	return noted != nil && time.Since(*noted) < 2*longestRound
}

// reportConversionWait calls Options.OnConversionWait.
func (o *Options) reportConversionWait(waiting bool) {
	if o.OnConversionWait != nil {
		o.OnConversionWait(waiting)
	}
}
