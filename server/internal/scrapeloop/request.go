package scrapeloop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// maxErrorBody is the size up to which the body of an error response is read, so that its connection can be reused.
const maxErrorBody = 64 << 10

// acceptHeader lists the protocols of a job with descending weights.
func acceptHeader(job *config.ScrapeConfig) string {
	escaping, _ := config.ToEscapingScheme(job.MetricNameEscapingScheme, job.MetricNameValidationScheme) // validated with the job
	var header strings.Builder
	weight := len(config.ScrapeProtocolsHeaders) + 1
	for _, protocol := range job.ScrapeProtocols {
		header.WriteString(config.ScrapeProtocolsHeaders[protocol])
		switch protocol {
		case config.PrometheusText1_0_0, config.OpenMetricsText1_0_0, config.OpenMetricsText2_0_0:
			fmt.Fprintf(&header, ";%s=%s", commonmodel.EscapingKey, escaping)
		}
		fmt.Fprintf(&header, ";q=0.%d,", weight)
		weight--
	}
	fmt.Fprintf(&header, "*/*;q=0.%d", weight)
	return header.String()
}

// fetch sends the request of a scrape, and reads the response.
func (l *loop) fetch(page *scrapepage.Page, s *settings, tx Transaction) *scrapepage.Result {
	timestamp := tx.Time().UnixMilli()
	if s.err != nil {
		return page.Fail(timestamp, s.err)
	}
	ctx, cancel := context.WithCancelCause(l.shared.ctx)
	defer cancel(nil)
	timer := newTimeout(l.timeout, cancel)
	defer timer.stop()
	res, err := l.send(ctx, s)
	if err != nil {
		return page.Fail(timestamp, err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		_, _ = io.CopyN(io.Discard, res.Body, maxErrorBody) // the status is the error
		return page.Fail(timestamp, fmt.Errorf("server returned HTTP status %.200s", res.Status))
	}
	timer.stop()
	body := &timedBody{ctx: ctx, body: res.Body, timer: timer}
	response := scrapepage.Response{ContentType: res.Header.Get("Content-Type"), ContentEncoding: res.Header.Get("Content-Encoding"), Body: body}
	return page.Read(l.shared.ctx, timestamp, response, tx.Reserve)
}

func (l *loop) send(ctx context.Context, s *settings) (*http.Response, error) {
	client, err := s.Client(l.target.GetValue(scrape.UnixSocketLabel))
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, l.target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	encoding := "identity"
	if s.Config.EnableCompression {
		encoding = "gzip"
	}
	req.Header.Set("Accept", s.accept)
	req.Header.Set("Accept-Encoding", encoding)
	req.Header.Set("User-Agent", l.shared.UserAgent)
	req.Header.Set("X-Prometheus-Scrape-Timeout-Seconds", strconv.FormatFloat(l.timeout.Seconds(), 'f', -1, 64))
	res, err := client.Do(req)
	return res, withCause(ctx, err)
}

// withCause replaces the cause of a canceled request with that of its context. HTTP/2 does not report it.
func withCause(ctx context.Context, err error) error {
	failure, ok := errors.AsType[*url.Error](err)
	if ok && ctx.Err() != nil && errors.Is(err, context.Canceled) {
		failure.Err = context.Cause(ctx)
	}
	return err
}
