package query

import (
	"fmt"
	"strings"
	"time"

	"github.com/strandline-db/strandline/query/partial"
)

// olderNodeMemory is how long an engine avoids numbered requests after a node has rejected one.
const olderNodeMemory = time.Minute

// sendsNumbered reports whether the other nodes are assumed to support partial.Request.Numbered. Such nodes also
// stream large selections.
func (e *Engine) sendsNumbered() bool {
	rejected := e.numberedRejected.Load()
	return rejected == nil || e.opts.Clock.Now().Sub(*rejected).Abs() > olderNodeMemory
}

// rejectsRequest reports whether err means that a node cannot decode a request. Only its text crosses the network.
func rejectsRequest(err error) bool {
	return err != nil && strings.Contains(err.Error(), partial.ErrMalformed.Error())
}

// fragmentKey returns the key for the label work of a fragment. It includes everything that determines the labels that a
// series contributes to the response.
func fragmentKey(req *partial.Request, role preparedRole) preparedKey {
	return preparedKey{text: fmt.Sprintf("%q %q %s", req.Metric, req.ReplicaLabel, req), scope: req.Scope, role: role}
}

// preparedFragment returns the entry with which this node evaluates a fragment, or nil unless the fragment is repeated. The
// caller must release it. Each querying node has its own entry, because it requests its own set of shards.
func (e *Engine) preparedFragment(req *partial.Request) *preparedEntry {
	if e.cache == nil || req.Session == 0 {
		return nil
	}
	key := fragmentKey(req, evaluatesFragment)
	key.session = req.Session
	entry := e.cache.acquirePrepared(key, e.opts.Clock.Now())
	if entry != nil {
		entry.MaxBytes /= 2
		entry.sent.MaxBytes = entry.MaxBytes
	}
	return entry
}

// receivedLabels returns the labels of the earlier responses to a request, and reports them in the request. The
// caller must call release once it has parsed the responses.
func (s *scattered) receivedLabels(req *partial.Request) (_ *partial.ReceivedLabels, release func()) {
	req.Session = 0
	req.Known = nil
	var entry *preparedEntry
	if s.e.cache != nil && !s.noCache && req.Numbered && !req.Measure {
		entry = s.e.cache.acquirePrepared(fragmentKey(req, mergesFragment), s.e.opts.Clock.Now())
	}
	if entry == nil {
		return &partial.ReceivedLabels{}, func() {}
	}
	req.Session = s.e.session
	req.Known = entry.received.Known()
	return &entry.received, func() {
		if entry.received.Bytes() > entry.MaxBytes {
			entry.received = partial.ReceivedLabels{}
		}
		s.e.cache.releasePrepared(entry)
	}
}
