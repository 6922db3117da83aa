package forward

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// messageV2 is the value of protobuf_message for remote write 2.0.
	messageV2 = "io.prometheus.write.v2.Request"
	// logInterval is the minimum time between two log messages about the same problem.
	logInterval = time.Minute

	failureMessage = "remote write failed; the samples stay in storage and are sent later"
)

// destination is what the workers of one endpoint share. It is safe for concurrent use.
type destination struct {
	Endpoint
	o               *Options
	external        labels.Labels
	relabeler       *relabeler
	memoryBytes     int
	prefix          string
	sendsHistograms bool
	sendsOneReplica bool // of an HA pair
	mixesOwnMetrics bool // with those of a Strandline receiver
	allowsLoop      bool
	sendsImports    bool
	sendInterval    time.Duration

	log     *slog.Logger
	metrics destinationMetrics
	client  remotewrite.Client
	buffers chan *buffer
	cancel  context.CancelFunc
	running sync.WaitGroup

	sender, historySender *remotewrite.Sender

	// The coordinator sets these.
	slowest      atomic.Int64               // the minimum cursor.Since that workers wait for
	positions    atomic.Pointer[[]position] // of the shards that can make progress
	lag          atomic.Pointer[lagStatus]
	ownsMetadata atomic.Bool

	// The responses set these.
	hasResponded      atomic.Bool // it has accepted or rejected a request
	hasWritten        atomic.Bool // since the last checkReceiver
	isStrandline      atomic.Bool
	sentLanes         atomic.Uint64
	correctionsPaused atomic.Pointer[time.Time] // see sendCorrections

	histogramWarning, downsampledWarning, ownMetricsWarning, importWarning sync.Once

	mu struct {
		sync.Mutex
		failure                        error // of the last request
		failingSince                   time.Time
		rejection                      string
		rejected                       time.Time
		expiry                         string
		expired                        time.Time
		failureLogged, rejectionLogged time.Time
		expiryLogged                   time.Time
	}
}

// startDestination starts to send. Half of the memory is for tails, a quarter for buffers, and a quarter for relabeling.
// A shard without a cursor begins above its index in firstIndexes.
func startDestination(o *Options, e Endpoint, external labels.Labels, memoryBytes int, m destinationMetrics, firstIndexes map[int]uint64) *destination {
	d := &destination{Endpoint: e, o: o, external: external, memoryBytes: memoryBytes, prefix: prefixOf(e.Name), metrics: m}
	d.log = o.Logger.With("destination", e.Name)
	d.client = &lazyClient{endpoint: e, dial: o.Dial}
	if e.isPeer() {
		d.client = e.peer
		d.allowsLoop = true // The roles prevent one.
		external = labels.EmptyLabels()
	}
	d.sendsOneReplica = selectsReplica(e.Config.WriteRelabelConfigs, o.ReplicaLabel)
	d.relabeler = newRelabeler(external, e.Config.WriteRelabelConfigs, memoryBytes/4)
	d.mixesOwnMetrics = !e.isPeer() && d.relabeler.sendsUnchanged(o.OwnTarget)
	queue := &e.Config.QueueConfig
	d.sendInterval = min(max(time.Duration(queue.BatchSendDeadline), o.tick/10), o.ticks(saveTicks))
	for name, value := range e.Config.Headers {
		d.allowsLoop = d.allowsLoop || strings.EqualFold(name, headerAllowLoop) && value == "true"
		d.sendsImports = d.sendsImports || strings.EqualFold(name, headerSendImports) && value == "true"
	}
	d.isStrandline.Store(d.allowsLoop) // The receiver then does not identify itself.

	options := d.senderOptions()
	options.MaxSamples = queue.MaxSamplesPerSend
	options.RetryAll = true
	options.Exact = e.isPeer()
	options.Observe = d.observe
	options.Describe = d.describe
	if string(e.Config.ProtobufMessage) != messageV2 {
		options.Protocol = remotewrite.V1
	}
	d.sender = remotewrite.NewSender(options)
	options.Prepare = d.prepareHistory
	d.historySender = remotewrite.NewSender(options)
	d.sendsHistograms = e.Config.SendNativeHistograms || options.Protocol == remotewrite.V2

	d.buffers = make(chan *buffer, min(max(memoryBytes/4/(2*bufferBytes), 2), 16, queue.MaxShards))
	for range cap(d.buffers) {
		d.buffers <- new(buffer)
	}

	ctx, cancel := context.WithCancel(context.Background())
	d.cancel = cancel
	c := &coordinator{destination: d, started: o.Node.Now(), firstIndexes: firstIndexes, shards: map[int]*shardState{}}
	d.running.Go(func() { c.run(ctx) })
	if e.Config.MetadataConfig.Send {
		d.running.Go(func() { d.sendMetadata(ctx) })
	}
	return d
}

// wait waits until a canceled destination has stopped, and closes its connections.
func (d *destination) wait() {
	d.running.Wait()
	if c, ok := d.client.(*lazyClient); ok {
		c.closeIdleConnections()
	}
}

func (d *destination) senderOptions() remotewrite.Options {
	return remotewrite.Options{
		URL:        d.Config.URL.String(),
		Client:     d.client,
		Prepare:    d.prepare,
		Observe:    d.learnChain,
		Timeout:    time.Duration(d.Config.RemoteTimeout),
		Patience:   d.o.ticks(patienceTicks),
		MinBackoff: time.Duration(d.Config.QueueConfig.MinBackoff),
		MaxBackoff: time.Duration(d.Config.QueueConfig.MaxBackoff),
	}
}

// tailBytes returns the size of each of the two buffers of a shard's tail.
func (d *destination) tailBytes(l model.Layout) int { return max(d.memoryBytes/4/l.Shards, 16<<10) }

// prepareHistory is prepare for a request that a Strandline receiver must treat as an import.
func (d *destination) prepareHistory(r *http.Request) error {
	r.Header.Set(model.HeaderHistory, "1")
	return d.prepare(r)
}

// prepare adds the headers of every request.
func (d *destination) prepare(r *http.Request) error {
	r.Header.Set("User-Agent", d.o.UserAgent)
	if d.allowsLoop {
		return nil
	}
	ids, err := d.o.Guard.forwardedBy(r.Context(), d.prefix)
	r.Header.Set(ingest.HeaderForwardedBy, ids)
	return err
}

// learnChain records the kind of the receiver, and passes its response to the LoopGuard.
func (d *destination) learnChain(ctx context.Context, a remotewrite.Attempt) {
	if a.Header.Get(ingest.HeaderForwardsTo) != "" {
		d.isStrandline.Store(true)
	}
	if a.Err == nil {
		d.hasResponded.Store(true)
	}
	// An error response can come from a proxy, so only an accepted request proves that there is no chain.
	if chain := a.Header.Get(ingest.HeaderForwardsTo); chain != "" || a.Status/100 == 2 && a.Err == nil {
		if err := d.o.Guard.learn(ctx, d.prefix, chain, a.Status == http.StatusLoopDetected); err != nil {
			d.log.Debug("failed to record the servers downstream of the receiver", "err", err)
		}
	}
}

// observe records the outcome of a request that has samples.
func (d *destination) observe(ctx context.Context, a remotewrite.Attempt) {
	d.learnChain(ctx, a)
	if d.mixesOwnMetrics && a.Header.Get(ingest.HeaderForwardsTo) != "" {
		d.ownMetricsWarning.Do(func() { d.log.Warn(ownMetricsProblem) })
	}
	if a.Err != nil {
		d.metrics.failedRequests.Inc()
	}
	if d.noteAttempt(a.Err) {
		d.log.Warn(failureMessage, "err", a.Err)
	}
}

// noteAttempt records the outcome of a request, and reports whether to log it. A single failure is not logged, because
// the first request to a Strandline server always fails; see LoopGuard.
func (d *destination) noteAttempt(err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	isRepeated := d.mu.failure != nil && time.Since(d.mu.failingSince) >= d.o.tick
	if d.mu.failure == nil {
		d.mu.failingSince = time.Now()
	}
	d.mu.failure = err
	return err != nil && isRepeated && logIsDue(&d.mu.failureLogged)
}

func logIsDue(last *time.Time) bool {
	if time.Since(*last) < logInterval {
		return false
	}
	*last = time.Now()
	return true
}

// takeLastingFailure returns and clears the last error if all requests have failed for a duration.
func (d *destination) takeLastingFailure(duration time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	failure := d.mu.failure
	if failure == nil || time.Since(d.mu.failingSince) < duration {
		return nil
	}
	d.mu.failure = nil
	return failure
}

// checkReceiver is called after all samples of a lane were rejected. It returns an error if the receiver also rejects a
// request without samples, as VictoriaMetrics does for a wrong path. The samples are then not the cause, and stay pending.
//
// A receiver may reject all empty requests, so the check is skipped if it has stored samples since the last one.
func (d *destination) checkReceiver(ctx context.Context, reason string) error {
	if d.hasWritten.Swap(false) {
		return nil
	}
	accepted, err := d.sender.Probe(ctx)
	if accepted || err != nil {
		return err
	}
	err = fmt.Errorf("the receiver rejects every request, so check its url; %s", reason)
	d.metrics.failedRequests.Inc()
	d.mu.Lock()
	isDue := logIsDue(&d.mu.failureLogged)
	d.mu.Unlock()
	if isDue {
		d.log.Warn(failureMessage, "err", err)
	}
	return err
}

func (d *destination) countWritten(samples int) {
	if samples > 0 {
		d.metrics.sent.Add(float64(samples))
		d.hasWritten.Store(true)
	}
}

func (d *destination) countRejected(samples int, reason string) {
	d.metrics.rejected.Add(float64(samples))
	if d.noteRejection(reason) {
		d.log.Warn("the remote write receiver rejected samples; correct the cause and run strandline resend", "samples", samples, "err", reason)
	}
}

// noteRejection records a rejection, and reports whether to log it.
func (d *destination) noteRejection(reason string) bool {
	now := d.o.Node.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.rejection = reason
	d.mu.rejected = now
	return logIsDue(&d.mu.rejectionLogged)
}

// reportProblems adds this node's current failure, last rejection and last expiry to a status.
func (d *destination) reportProblems(s *status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failure != nil {
		s.Error = api.Redact(d.mu.failure.Error())
		s.Unreadable = false
	}
	if d.mu.rejection != "" && d.mu.rejected.UnixMilli() > s.Rejected {
		s.Rejection = api.Redact(d.mu.rejection)
		s.Rejected = d.mu.rejected.UnixMilli()
	}
	if d.mu.expiry != "" && d.mu.expired.UnixMilli() > s.Expired {
		s.Expiry = d.mu.expiry
		s.Expired = d.mu.expired.UnixMilli()
	}
}

func (d *destination) dropHistogram() {
	d.metrics.histograms.Inc()
	d.histogramWarning.Do(func() {
		d.log.Warn("native histograms are not forwarded; set send_native_histograms in remote_write")
	})
}

func (d *destination) dropDownsampled(samples int64) {
	d.metrics.downsampled.Add(float64(samples))
	d.downsampledWarning.Do(func() {
		d.log.Warn("imported downsampled data is not forwarded; transfer it with strandline import or strandline copy")
	})
}
