package remotewrite

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Protocol is a version of remote write.
type Protocol uint8

// The versions of remote write.
const (
	V2 Protocol = iota
	V1
)

func (p Protocol) String() string {
	if p == V1 {
		return "1.0"
	}
	return "2.0"
}

// renegotiateAfter is how long a receiver is assumed to lack 2.0. It may be upgraded, or a proxy may have responded.
const renegotiateAfter = 10 * time.Minute

// Client sends HTTP requests concurrently. *http.Client implements it.
type Client interface {
	Do(*http.Request) (*http.Response, error)
}

// Options configure a Sender. Only URL is required. The functions are called concurrently.
type Options struct {
	URL      string                    // of the write endpoint
	Client   Client                    // default: http.DefaultClient
	Prepare  func(*http.Request) error // adds headers, such as credentials, to each attempt
	Protocol Protocol                  // the preferred version
	// Exact is for a receiver that is known to be a current Strandline server. It gets downsampled data, and must confirm
	// each request in 2.0.
	Exact bool
	// MaxSamples is the maximum number of samples, histograms and exemplars per request. Default: 2,000.
	MaxSamples int
	Timeout    time.Duration // of one attempt; default: 30s
	// Patience is how long a request is retried after a network error or the status 408, 429 or 5xx. Default: 2m.
	Patience time.Duration
	// RetryAll also retries the errors that usually require a change of configuration, such as the status 401.
	RetryAll               bool
	MinBackoff, MaxBackoff time.Duration                  // defaults: 100ms and 5s
	Observe                func(context.Context, Attempt) // is called after each attempt
	// Describe, if set, returns the metadata for a series name, which 2.0 sends with each series.
	Describe func(name string) (_ model.Metadata, ok bool)

	policy *client.Policy // replaces Timeout and the options for retries
}

// ClientOptions returns the options for a command that writes to a URL of a client's server. A request is retried for
// patience. Until the server has responded, connecting is retried for a twentieth of that, in case it is starting.
func ClientOptions(c *client.Client, url string, patience time.Duration) Options {
	policy := c.Policy()
	policy.Patience = func(err error) time.Duration {
		switch {
		case !client.IsTemporary(err):
			return 0
		case c.Responded():
			return patience
		case client.IsTimeout(err):
			return 0
		}
		return patience / 20
	}
	return Options{URL: url, Client: c, policy: &policy}
}

// Attempt is the outcome of one HTTP request. Status and Header are zero if there was no response.
type Attempt struct {
	Status int
	Header http.Header
	Err    error // nil if the receiver has accepted or rejected the samples
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Client == nil {
		o.Client = http.DefaultClient
	}
	if o.Prepare == nil {
		o.Prepare = func(*http.Request) error { return nil }
	}
	if o.Observe == nil {
		o.Observe = func(context.Context, Attempt) {}
	}
	if o.MaxSamples <= 0 {
		o.MaxSamples = 2000
	}
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	o.Patience = cmp.Or(o.Patience, 2*time.Minute)
	o.MinBackoff = cmp.Or(o.MinBackoff, 100*time.Millisecond)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, 5*time.Second)
}

// Result describes what a receiver has done with a batch.
type Result struct {
	Written Counts
	// Rejected includes all samples of a rejected request whose response does not report how many were written.
	Rejected Counts
	Reason   string // of the first rejection
	// MayHaveDiscarded means that the receiver may have discarded valid samples together with a rejected 1.0 request.
	MayHaveDiscarded bool
	// Unconfirmed is the number of samples and histograms in Written for which the only evidence is a 2xx status.
	Unconfirmed int
	// StartTimestamps is the number of start timestamps that were omitted, because 1.0 cannot represent them.
	StartTimestamps int
	// Summaries is the number of downsampled intervals that were omitted, because neither version can represent them.
	Summaries int
}

// Add adds another result to r.
func (r *Result) Add(x Result) {
	r.Written = r.Written.plus(x.Written)
	r.Rejected = r.Rejected.plus(x.Rejected)
	r.Reason = cmp.Or(r.Reason, x.Reason)
	r.MayHaveDiscarded = r.MayHaveDiscarded || x.MayHaveDiscarded
	r.Unconfirmed += x.Unconfirmed
	r.StartTimestamps += x.StartTimestamps
	r.Summaries += x.Summaries
}

// Sender sends batches to one receiver.
type Sender struct {
	o        Options
	encoders budget.Pool[Encoder]
	requests budget.Pool[request]
	lackedV2 atomic.Pointer[time.Time] // when the receiver last failed to understand 2.0
}

// NewSender returns a Sender.
func NewSender(o Options) *Sender {
	o.EnsureDefaults()
	s := &Sender{o: o}
	s.encoders.New = func() *Encoder { return &Encoder{describe: o.Describe, metadata: map[string][]byte{}} }
	s.requests.New = func() *request { return new(request) }
	return s
}

// Protocol returns the version of the next request.
func (s *Sender) Protocol() Protocol {
	if s.lacksV2() {
		return V1
	}
	return s.o.Protocol
}

func (s *Sender) lacksV2() bool {
	at := s.lackedV2.Load()
	return at != nil && time.Since(*at) < renegotiateAfter
}

// Send sends a batch, whose keys must be canonical, in consecutive requests. Rejected samples are not an error. After
// an error, the result covers only the completed requests. Batch.Metadata is always sent in 1.0.
func (s *Sender) Send(ctx context.Context, b *model.Batch) (Result, error) {
	var result Result
	if !s.o.Exact {
		result.Summaries = countSummaries(b)
	}
	err := s.sendParts(&request{batch: b, series: b.Series, keepsSummaries: s.o.Exact}, s.o.MaxSamples, func(r *request) (*response, error) {
		res, p, err := s.negotiate(ctx, r)
		if err == nil && !mustHalve(r, res) {
			result.Add(resultOf(r, p, res))
		}
		return res, err
	})
	if err != nil {
		return result, err
	}
	for list := range slices.Chunk(b.Metadata, s.o.MaxSamples) {
		err := s.sendMetadata(ctx, list, func(res *response) error {
			if !res.accepted() {
				result.Reason = cmp.Or(result.Reason, "metadata: "+res.reason())
			}
			return nil
		})
		if err != nil {
			return result, err
		}
	}
	return result, nil
}

// Probe sends a request without samples, and reports whether the receiver has accepted it.
func (s *Sender) Probe(ctx context.Context) (accepted bool, _ error) {
	p := s.Protocol()
	res, err := s.encodeAndPost(ctx, format{protocol: p}, func(e *Encoder) ([]byte, error) { return e.encode(&request{}, p) })
	return err == nil && res.accepted(), err
}

// exchange sends a request, and records its result unless it must be halved.
type exchange func(*request) (*response, error)

// sendParts sends the series of whole in requests of at most limit samples.
func (s *Sender) sendParts(whole *request, limit int, send exchange) error {
	scratch := s.requests.Get()
	defer s.requests.Put(scratch)
	for r := range scratch.split(whole, limit) {
		if err := s.sendOrHalve(r, send); err != nil {
			return err
		}
	}
	return nil
}

// sendOrHalve sends a request, and then its halves if it is too large.
func (s *Sender) sendOrHalve(r *request, send exchange) error {
	res, err := send(r)
	if err != nil || !mustHalve(r, res) {
		return err
	}
	return s.sendParts(r, (r.items()+1)/2, send)
}

func mustHalve(r *request, res *response) bool {
	return res.code == http.StatusRequestEntityTooLarge && r.items() > 1
}

// sendMetadata sends a list in one request, or in parts if that is too large. It passes each final response to record.
func (s *Sender) sendMetadata(ctx context.Context, list []model.Metadata, record func(*response) error) error {
	if len(list) == 0 {
		return nil
	}
	res, err := s.encodeAndPost(ctx, format{protocol: V1}, func(e *Encoder) ([]byte, error) { return e.encodeMetadata(list) })
	if err != nil {
		return err
	}
	if res.code != http.StatusRequestEntityTooLarge || len(list) == 1 {
		return record(res)
	}
	if err := s.sendMetadata(ctx, list[:len(list)/2], record); err != nil {
		return err
	}
	return s.sendMetadata(ctx, list[len(list)/2:], record)
}

// negotiate sends a request in one or both versions, as the package documentation describes. It returns the
// response that counts, and its version.
func (s *Sender) negotiate(ctx context.Context, r *request) (*response, Protocol, error) {
	send := func(p Protocol) (*response, error) {
		return s.encodeAndPost(ctx, format{protocol: p}, func(e *Encoder) ([]byte, error) { return e.encode(r, p) })
	}
	p := s.Protocol()
	first, err := send(p)
	switch {
	case err != nil:
		return nil, p, err
	case s.o.Exact && !first.counted && !mustHalve(r, first):
		return nil, p, fmt.Errorf("%s %w", client.Redact(s.o.URL), ErrUnconfirmed)
	case s.o.Exact:
	case p == V2 && first.lacksV2():
		s.lackedV2.Store(new(time.Now()))
		second, err := send(V1)
		return second, V1, err
	case p == V1 && first.rejected() && first.written.total() == 0 && !s.lacksV2():
		second, err := send(V2)
		if err == nil && !second.lacksV2() {
			return second, V2, nil
		}
		// This includes errors, or a receiver that fails on every 2.0 request would block the caller permanently.
		s.lackedV2.Store(new(time.Now()))
		return first, V1, err
	}
	return first, p, nil
}

func (s *Sender) encodeAndPost(ctx context.Context, f format, encode func(*Encoder) ([]byte, error)) (*response, error) {
	e := s.encoders.Get()
	body, err := encode(e)
	s.encoders.Put(e)
	if err != nil {
		return nil, err
	}
	return s.post(ctx, body, f)
}

func resultOf(r *request, p Protocol, res *response) (result Result) {
	sent := r.counts
	sent.Samples += r.summarized
	if p == V1 {
		result.StartTimestamps = r.startTimestamps()
	}
	// Some versions of Prometheus report 0 written samples for every 1.0 request.
	if p == V1 && res.accepted() && res.written.total() == 0 {
		result.Written = sent
		result.Unconfirmed = sent.Samples + sent.Histograms
		return result
	}
	written := Counts{min(sent.Samples, res.written.Samples), min(sent.Histograms, res.written.Histograms), min(sent.Exemplars, res.written.Exemplars)}
	result.Written = written
	result.Rejected = Counts{sent.Samples - written.Samples, sent.Histograms - written.Histograms, sent.Exemplars - written.Exemplars}
	if result.Rejected.total() > 0 {
		result.Reason = res.reason()
		result.MayHaveDiscarded = p == V1 && res.rejected() && written.total() == 0
	}
	return result
}

// reason describes why a receiver has not stored all of a request.
func (r *response) reason() string {
	if r.accepted() {
		return "the receiver accepted the request, but reported that it wrote only part of it"
	}
	return r.statusError().Error()
}
