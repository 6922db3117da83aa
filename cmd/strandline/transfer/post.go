package transfer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// headerWritten are the headers that say how much of a request was stored.
var headerWritten = [...]string{"X-Prometheus-Remote-Write-Samples-Written", "X-Prometheus-Remote-Write-Histograms-Written"}

// headerDropped is the number of written samples that relabeling dropped.
const headerDropped = "X-Strandline-Samples-Dropped"

// headerMerged is the number of samples that relabeling wrote to the series of another input.
const headerMerged = "X-Strandline-Samples-Merged"

// headerReplaced is the number of samples that replaced estimates in downsampled data.
const headerReplaced = "X-Strandline-Estimates-Replaced"

// postWithRetries sends a request until the server accepts or rejects it, or the retry period ends.
func (s *Sender) postWithRetries(packed []byte, r *request) error {
	begin := time.Now()
	for attempt := 1; ; attempt++ {
		again, after, err := s.post(packed, r)
		if err == nil || !again || time.Since(begin) > s.patience(err) {
			return err
		}
		if !clock.Sleep(s.ctx, clock.Real{}, max(clock.Backoff(100*time.Millisecond, 5*time.Second, attempt), after)) {
			return context.Cause(s.ctx)
		}
	}
}

// flushPatience is how long a request is retried while the server must flush imported series, which can wait for other flushes.
const flushPatience = time.Hour

// patience returns how long a request is retried after an error. It is short until the server has responded.
func (s *Sender) patience(err error) time.Duration {
	if strings.Contains(err.Error(), model.ErrHistoryFull.Error()) {
		return flushPatience
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.answered {
		return s.o.Patience
	}
	return s.o.Patience / 20
}

// post sends a request once. An error says whether to send it again, and how long after at least.
func (s *Sender) post(packed []byte, r *request) (again bool, after time.Duration, err error) {
	req, err := http.NewRequestWithContext(s.ctx, http.MethodPost, s.o.Server+"/api/v1/write", bytes.NewReader(packed))
	if err != nil {
		return false, 0, err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "snappy")
	req.Header.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	message := "prometheus.WriteRequest"
	if r.v2 {
		message = "io.prometheus.write.v2.Request"
		req.Header.Set("Content-Type", "application/x-protobuf;proto="+message)
		req.Header.Set("X-Prometheus-Remote-Write-Version", "2.0.0")
	}
	if r.summaries { // so that a receiver that would store them as exemplars rejects them
		req.Header.Set("Content-Type", "application/x-protobuf;proto=strandline.downsampled."+message)
	}
	if s.o.History {
		req.Header.Set(model.HeaderHistory, "1")
	}
	if s.o.Sign != nil {
		if err := s.o.Sign(req); err != nil {
			return false, 0, err
		}
	}
	res, err := s.client.Do(req)
	if err != nil {
		return true, 0, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 4096))
	if err != nil {
		return true, 0, err
	}
	text = bytes.TrimSpace(text)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.answered = true
	dropped, _ := strconv.Atoi(res.Header.Get(headerDropped)) // 0 if the header is absent
	merged, _ := strconv.Atoi(res.Header.Get(headerMerged))
	replaced, _ := strconv.Atoi(res.Header.Get(headerReplaced))
	temporary := res.StatusCode/100 == 5 || res.StatusCode == http.StatusTooManyRequests
	if !temporary { // otherwise, the retry reports them
		s.mu.replaced += replaced
	}
	if res.StatusCode/100 == 2 {
		// A redirect turns the POST into a GET without a body, typically of a login page.
		if res.Request.Method != http.MethodPost || strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") && len(text) > 0 {
			return false, 0, fmt.Errorf("%s is not a remote write endpoint: it returned a web page or a redirect; check --server and the credentials", res.Request.URL.Redacted())
		}
		// A receiver that supports only 1.0 may decode a 2.0 request as an empty one.
		if _, confirmed := written(res.Header); r.v2 && !confirmed {
			return false, 0, fmt.Errorf("%s %w", res.Request.URL.Redacted(), errUnconfirmed)
		}
		s.mu.stored, s.mu.dropped, s.mu.merged = s.mu.stored+r.samples-dropped, s.mu.dropped+dropped, s.mu.merged+merged
		return false, 0, nil
	}
	if r.summaries && res.StatusCode == http.StatusUnsupportedMediaType {
		return false, 0, fmt.Errorf("%w the downsampled data, because it cannot import it; upgrade the server", ErrRefused)
	}
	if stored, ok := written(res.Header); ok && res.StatusCode == http.StatusBadRequest {
		s.mu.stored, s.mu.dropped, s.mu.merged = s.mu.stored+stored-dropped, s.mu.dropped+dropped, s.mu.merged+merged
		s.mu.refused += r.samples - stored
		s.mu.rejections++
		if len(s.mu.reasons) < maxReasons {
			s.mu.reasons = append(s.mu.reasons, string(text))
		}
		return false, 0, nil
	}
	return temporary, retryAfter(res.Header, time.Now()), fmt.Errorf("%w: %s: %s", ErrRefused, res.Status, text)
}

// written returns how many samples were stored of a request that was refused in part.
func written(h http.Header) (samples int, ok bool) {
	for _, name := range headerWritten {
		if n, err := strconv.Atoi(h.Get(name)); err == nil {
			samples, ok = samples+n, true
		}
	}
	return samples, ok
}

// retryAfter reads Retry-After: seconds, or a date; 0: it says neither.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := h.Get("Retry-After")
	if n, err := strconv.Atoi(text); err == nil {
		return time.Duration(min(max(n, 0), 3600)) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(now))
	}
	return 0
}
