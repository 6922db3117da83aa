package writeoutcome

import (
	"cmp"
	"fmt"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"
)

const (
	// maxCredentials limits the values of the label credential. The configuration does not bound the subjects of JWTs and
	// certificates. Further names become otherCredentials.
	maxCredentials   = 100
	otherCredentials = "(other)"

	// maxStreaks is the number of streaks above which no further addresses are tracked.
	maxStreaks = 1024
	// maxAddresses is the number of addresses that are reported for one credential and outcome.
	maxAddresses = 5
)

// Recorder counts write requests. It is a prometheus.Collector.
type Recorder struct {
	requests     *prometheus.CounterVec
	rejectedDesc *prometheus.Desc
	mu           struct {
		sync.Mutex
		credentials map[string]bool
		// Each request is added to the streak of its address, and to the one without an address.
		streaks map[senderKey]*streak
	}
}

type senderKey struct {
	credential string // "" if there is none, or if it is unknown
	address    string
	outcome    Outcome
}

func (k senderKey) withoutAddress() senderKey {
	k.address = ""
	return k
}

// New returns an empty Recorder.
func New() *Recorder {
	r := &Recorder{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "strandline_write_requests_total",
			Help: "Total number of HTTP write requests, by the name of the user or token and by outcome.",
		}, []string{"credential", "outcome"}),
		rejectedDesc: prometheus.NewDesc("strandline_write_sender_rejected_seconds",
			"Time for which the write requests of a sender have repeatedly had an outcome that the sender or its quota causes.",
			[]string{"credential", "address", "outcome"}, nil),
	}
	r.mu.credentials = map[string]bool{"": true}
	r.mu.streaks = map[senderKey]*streak{}
	return r
}

// Record counts a write request. credential is the name of its user or token, even if that was rejected, or "".
func (r *Recorder) Record(rc *fasthttp.RequestCtx, credential string, outcome Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()

	credential = r.labelLocked(credential)
	r.requests.WithLabelValues(credential, string(outcome)).Inc()

	causedBySender := outcome.explanation() != ""
	if !causedBySender {
		return
	}

	h := &rc.Request.Header
	isClient := isFromMetricsClient(h)
	mayBeScanner := credential == "" && !isClient && !hasToken(h)
	if mayBeScanner {
		return
	}

	// Only a removed or expired token is both known and unauthorized, and a typo cannot produce one.
	hasFormerToken := credential != "" && outcome == Unauthorized && hasToken(h)
	isAutomated := isClient || hasFormerToken

	now := time.Now()
	userAgent := UserAgentOf(h)
	key := senderKey{credential: credential, address: AddressOf(rc), outcome: outcome}
	r.streakLocked(key.withoutAddress()).add(now, userAgent, isAutomated)

	fits := r.mu.streaks[key] != nil || len(r.mu.streaks) < maxStreaks
	if key.address != "" && fits {
		r.streakLocked(key).add(now, userAgent, isAutomated)
	}
}

// labelLocked returns the value of the label credential for a name.
func (r *Recorder) labelLocked(name string) string {
	name = strings.ToValidUTF8(name, "?")
	if r.mu.credentials[name] {
		return name
	}
	if len(r.mu.credentials) > maxCredentials {
		return otherCredentials
	}

	r.mu.credentials[name] = true
	return name
}

func (r *Recorder) streakLocked(key senderKey) *streak {
	s := r.mu.streaks[key]
	if s == nil {
		s = &streak{}
		r.mu.streaks[key] = s
	}
	return s
}

// Sender is a sender whose requests keep having an outcome that it has caused.
type Sender struct {
	key    senderKey
	streak streak
}

// Outcome returns the outcome of the requests.
func (s *Sender) Outcome() Outcome { return s.key.outcome }

// Since returns the time of the first request.
func (s *Sender) Since() time.Time { return s.streak.first }

// String describes the sender and its problem for an operator.
func (s *Sender) String() string {
	credential := "without a known credential"
	if s.key.credential != "" {
		credential = fmt.Sprintf("with the credential %q", s.key.credential)
	}
	return fmt.Sprintf("%d write requests from %s %s (User-Agent %q) have failed, because %s.",
		s.streak.requests, cmp.Or(s.key.address, "various addresses"), credential, s.streak.userAgent, s.key.outcome.explanation())
}

// Senders returns the senders that must be reported, the earliest first.
func (r *Recorder) Senders() (reported []*Sender) {
	candidates := r.lastingStreaks()
	sort.Slice(candidates, func(i, j int) bool {
		a, b := candidates[i], candidates[j]
		return cmp.Or(a.Since().Compare(b.Since()), strings.Compare(a.key.address, b.key.address)) < 0
	})

	addresses := map[senderKey]int{}
	for _, s := range candidates {
		group := s.key.withoutAddress()
		if s.key != group && addresses[group] < maxAddresses {
			addresses[group]++
			reported = append(reported, s)
		}
	}

	// This covers senders that keep changing their address. It requires a longer streak, so that it does not precede the
	// report of an address.
	for _, s := range candidates {
		if s.key.address == "" && addresses[s.key] == 0 && s.streak.periods >= 2*reportAfter {
			reported = append(reported, s)
		}
	}
	return reported
}

// lastingStreaks returns the streaks that are long enough to be reported, and forgets those that have ended.
func (r *Recorder) lastingStreaks() (list []*Sender) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	for key, s := range r.mu.streaks {
		if s.hasEnded(now) {
			delete(r.mu.streaks, key)
		} else if s.isLasting() {
			list = append(list, &Sender{key: key, streak: *s})
		}
	}
	return list
}

// Describe implements prometheus.Collector.
func (r *Recorder) Describe(ch chan<- *prometheus.Desc) {
	r.requests.Describe(ch)
	ch <- r.rejectedDesc
}

// Collect implements prometheus.Collector.
func (r *Recorder) Collect(ch chan<- prometheus.Metric) {
	r.requests.Collect(ch)
	for _, s := range r.Senders() {
		seconds := s.streak.last.Sub(s.streak.first).Seconds()
		ch <- prometheus.MustNewConstMetric(r.rejectedDesc, prometheus.GaugeValue, seconds, s.key.credential, s.key.address, string(s.key.outcome))
	}
}
