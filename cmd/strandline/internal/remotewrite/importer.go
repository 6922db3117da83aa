package remotewrite

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// Headers with which Strandline reports what has happened to the written samples.
const (
	headerDropped      = "X-Strandline-Samples-Dropped"
	headerMerged       = "X-Strandline-Samples-Merged"
	headerReplaced     = "X-Strandline-Estimates-Replaced"
	headerSkipped      = "X-Strandline-Samples-Skipped"
	headerOverlapStart = "X-Strandline-Overlap-Start"
)

// headerSkipOverlap is the request header for Buffer.SkipOverlap.
const headerSkipOverlap = "X-Strandline-Skip-Overlap"

// flushPatience is how long a request is retried while the server must flush imported series, which can wait for other flushes.
const flushPatience = time.Hour

// Importer is a Sender for a Strandline server. Instead of negotiating a version and omitting what it cannot represent,
// it sends everything, including downsampled data, and fails if the server does not support that.
type Importer struct{ sender *Sender }

// ImportResult describes what the server has done with samples. A summary counts as the samples that it has kept.
type ImportResult struct {
	Stored, Rejected int
	Dropped, Merged  int      // by relabeling
	Replaced         int      // estimates in downsampled data
	Skipped          int      // because of Buffer.SkipOverlap
	OverlapStart     int64    // the oldest timestamp of those, if there are any
	Reasons          []string // one per request that was rejected in part
}

// NewImporter returns an Importer for the server of a client. patience is as in ClientOptions. history marks the requests
// as an import, whose old series count against no series limit.
func NewImporter(c *client.Client, patience time.Duration, history bool) *Importer {
	o := ClientOptions(c, strings.TrimSuffix(c.URL, "/")+"/api/v1/write", patience)
	o.Prepare = func(r *http.Request) error {
		if history {
			r.Header.Set(model.HeaderHistory, "1")
		}
		return nil
	}
	usual := o.policy.Patience
	o.policy.Patience = func(err error) time.Duration {
		if client.IsTemporary(err) && strings.Contains(err.Error(), model.ErrHistoryFull.Error()) {
			return flushPatience
		}
		return usual(err)
	}
	return &Importer{NewSender(o)}
}

// Send sends the contents of a buffer, in several requests if the server or a proxy rejects one as too large. Samples
// that the server rejects individually are not an error. After an error, the result covers the completed requests.
func (m *Importer) Send(ctx context.Context, f *Buffer) (ImportResult, error) {
	var result ImportResult
	err := m.sender.sendMetadata(ctx, f.batch.Metadata, func(res *response) error { return result.add(res, 0) })
	if err != nil || len(f.batch.Series) == 0 {
		return result, err
	}
	whole := f.size
	whole.batch = &f.batch
	whole.series = f.batch.Series
	err = m.sender.sendOrHalve(&whole, func(r *request) (*response, error) {
		res, err := m.post(ctx, r, f.SkipOverlap)
		if err != nil || mustHalve(r, res) {
			return res, err
		}
		return res, result.add(res, r.counts.Samples+r.counts.Histograms+r.summarized)
	})
	return result, err
}

// Confirm returns an error that wraps ErrUnconfirmed if the server accepts an empty 2.0 request without reporting counts.
func (m *Importer) Confirm(ctx context.Context) error {
	_, err := m.postAs(ctx, &request{}, format{protocol: V2})
	if errors.Is(err, ErrUnconfirmed) {
		return err
	}
	return nil
}

// CanSkipOverlap reports whether the server supports Buffer.SkipOverlap.
func (m *Importer) CanSkipOverlap(ctx context.Context) (bool, error) {
	res, err := m.post(ctx, &request{}, true)
	if errors.Is(err, errOverlapStored) {
		return false, nil
	}
	return err == nil && res.accepted(), err
}

// post uses 1.0, which is cheaper, unless the request has start timestamps or summaries. Only the response to a 2.0
// request shows whether the server has understood the summaries.
func (m *Importer) post(ctx context.Context, r *request, skipOverlap bool) (*response, error) {
	if r.summaries > 0 || r.startTimestamps() > 0 {
		return m.postAs(ctx, r, format{protocol: V2, summaries: r.summaries > 0, skipOverlap: skipOverlap})
	}
	return m.postAs(ctx, r, format{protocol: V1, skipOverlap: skipOverlap})
}

func (m *Importer) postAs(ctx context.Context, r *request, f format) (*response, error) {
	res, err := m.sender.encodeAndPost(ctx, f, func(e *Encoder) ([]byte, error) { return e.encode(r, f.protocol) })
	switch {
	case err != nil:
		return nil, err
	case f.skipOverlap && res.accepted() && res.header.Get(headerSkipped) == "":
		return nil, errOverlapStored
	case f.protocol == V2 && res.accepted() && !res.counted: // A receiver that supports only 1.0 may decode it as an empty request.
		return nil, fmt.Errorf("%s %w", client.Redact(m.sender.o.URL), ErrUnconfirmed)
	case f.summaries && res.code == http.StatusUnsupportedMediaType:
		return nil, ErrNoSummaries
	}
	return res, nil
}

// add records the final response to a request with a number of samples. It returns an error if the response does not
// show how many of them were stored.
func (r *ImportResult) add(res *response, sent int) error {
	count := func(name string) int {
		n, _ := strconv.Atoi(res.header.Get(name)) // 0 if the header is absent
		return n
	}
	r.Replaced += count(headerReplaced)
	written := sent
	switch {
	case res.accepted():
	case res.code == http.StatusBadRequest && res.counted:
		written = res.written.Samples + res.written.Histograms
		r.Reasons = append(r.Reasons, res.text)
	default:
		return res.statusError()
	}
	start, err := strconv.ParseInt(res.header.Get(headerOverlapStart), 10, 64)
	if err == nil && (r.Skipped == 0 || start < r.OverlapStart) {
		r.OverlapStart = start
	}
	r.Skipped += count(headerSkipped)
	r.Stored += written - count(headerDropped) - count(headerSkipped)
	r.Rejected += sent - written
	r.Dropped += count(headerDropped)
	r.Merged += count(headerMerged)
	return nil
}
