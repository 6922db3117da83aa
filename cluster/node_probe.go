package cluster

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/probe"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// The probe is the one exchange by which a node learns the changing state of another member. The health monitor sends
// the periodic probes. A caller that must not act on an earlier state sends one of its own. Every response reaches
// the comparison of settings and the limit on series memory. See internal/probe/FORMAT.md.

// probedProcess is a process of another member whose identity a hello has confirmed.
type probedProcess struct {
	life    uint64
	cluster string // the ID that both nodes had
}

// probe exchanges the current state with another member.
func (n *Node) probe(ctx context.Context, name string, request probe.Request) (probe.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.HelloWait)
	defer cancel()
	response, ok, err := n.probeCompact(ctx, name, request)
	if err == nil && !ok {
		response, err = n.probeWithHello(ctx, name, request)
	}
	n.outdated.observe(name, err)
	if err != nil {
		n.probed.Delete(name)
		return probe.Response{}, err
	}
	n.settings.Observe(name, response.Settings)
	n.seriesMemory.record(name, response.FreeSeriesBytes, response.HistoryFull)
	return response, nil
}

// probeCompact sends a compact probe to a known process. ok is false if the node's process is unknown or has changed.
func (n *Node) probeCompact(ctx context.Context, name string, request probe.Request) (_ probe.Response, ok bool, _ error) {
	stored, known := n.probed.Load(name)
	if !known {
		return probe.Response{}, false, nil
	}
	process := stored.(probedProcess)

	b, err := n.peers.Link(name).Call(ctx, rpc.KindHello, 0, request.Encode())
	if err != nil {
		return probe.Response{}, false, err
	}
	response, err := probe.DecodeResponse(b)
	if err != nil || process.life != response.Health.Life || process.cluster != n.identity.get().Cluster {
		n.probed.Delete(name)
		return probe.Response{}, false, nil
	}
	return response, true, nil
}

// probeWithHello sends a probe as a JSON hello, whose response also has the node's identity and capabilities.
func (n *Node) probeWithHello(ctx context.Context, name string, request probe.Request) (probe.Response, error) {
	body, err := json.Marshal(request.Health)
	if err != nil {
		return probe.Response{}, err
	}
	hello, err := helloWith(ctx, n.peers.Link(name), body)
	if err != nil {
		return probe.Response{}, err
	}
	if hello.Name != name || hello.Cluster != n.identity.get().Cluster || hello.Health == nil {
		return probe.Response{}, ErrIdentity
	}

	n.probed.Store(name, probedProcess{life: hello.Health.Life, cluster: hello.Cluster})
	return probe.Response{Health: *hello.Health, Now: hello.Now, Settings: hello.Settings, FreeSeriesBytes: hello.FreeSeriesBytes,
		HistoryFull: hello.HistoryFull, Retention: &hello.Retention}, nil
}

// probeNow sends a probe in addition to the periodic ones.
func (n *Node) probeNow(ctx context.Context, name string) (probe.Response, error) {
	return n.probe(ctx, name, probe.Request{Health: n.health.Report()})
}

// probeMembers probes the other members of a map concurrently, and requests their retention reports if retention is
// set. Each response was created after the call began. It is nil if the probe failed.
func (n *Node) probeMembers(ctx context.Context, m *placement.Map, retention bool) map[string]*probe.Response {
	request := probe.Request{Health: n.health.Report(), Retention: retention}
	responses := map[string]*probe.Response{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range peers.Without(m.Members(placement.StateMember, placement.StateDraining), n.name) {
		wg.Go(func() {
			response, err := n.probe(ctx, name, request)
			mu.Lock()
			defer mu.Unlock()
			responses[name] = nil
			if err == nil {
				responses[name] = &response
			}
		})
	}
	wg.Wait()
	return responses
}

// answerHello responds to a hello, whose optional body is a member's probe or a conversionNotice. Only members exchange
// health reports.
func (n *Node) answerHello(from *greeting, body []byte) ([]byte, error) {
	isProbe := len(body) > 0 && n.identity.admits(from) == nil
	if request, err := probe.DecodeRequest(body); isProbe && err == nil {
		return n.answerCompactProbe(from.Name, request)
	}
	if len(body) > 0 && !isProbe {
		n.noteConversion(body)
	}
	hello := n.sayHello(from.Name)
	var report health.Report
	if isProbe && json.Unmarshal(body, &report) == nil {
		n.health.Receive(from.Name, report)
		hello.Health = new(n.health.Report())
		hello.ProbeVersion = probe.Version
	}
	return json.Marshal(hello)
}

func (n *Node) answerCompactProbe(from string, request probe.Request) ([]byte, error) {
	n.health.Receive(from, request.Health)
	response := probe.Response{Health: n.health.Report(), Now: n.replicas.Options().Clock.Now().UnixMilli(), Settings: n.settings.Report(n.name).Revision,
		FreeSeriesBytes: n.seriesMemory.localFree(), HistoryFull: n.seriesMemory.localHistoryFull()}
	if request.Retention {
		response.Retention = n.replicas.RetentionReport()
	}
	return response.Encode()
}
