package scrapeloop

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// Many clients declare start timestamps only in protobuf. A job without scrape_protocols therefore prefers that format, as
// long as it gives the same series as text. Otherwise, the request is repeated with Prometheus' default protocols.

// maxTextScrapes is the maximum number of scrapes after which protobuf is tried again.
const maxTextScrapes = 255

// acceptHeader lists protocols with descending weights. escapeProtobuf specifies the job's escaping of names for protobuf too.
// Without that, which is how Prometheus requests it, clients replace the dots in names with underscores.
func acceptHeader(job *config.ScrapeConfig, protocols []config.ScrapeProtocol, escapeProtobuf bool) string {
	escaping, _ := config.ToEscapingScheme(job.MetricNameEscapingScheme, job.MetricNameValidationScheme) // validated with the job

	var header strings.Builder
	weight := len(config.ScrapeProtocolsHeaders) + 1
	for _, protocol := range protocols {
		header.WriteString(config.ScrapeProtocolsHeaders[protocol])
		isLegacy := protocol == config.PrometheusText0_0_4 || protocol == config.OpenMetricsText0_0_1
		if !isLegacy && (protocol != config.PrometheusProto || escapeProtobuf) {
			fmt.Fprintf(&header, ";%s=%s", commonmodel.EscapingKey, escaping)
		}
		fmt.Fprintf(&header, ";q=0.%d,", weight)
		weight--
	}
	fmt.Fprintf(&header, "*/*;q=0.%d", weight)
	return header.String()
}

// prefersProtobuf reports whether protobuf replaces the text formats that a job would otherwise request from a target.
func prefersProtobuf(job *Job, target *Target, page *scrapepage.Page) bool {
	// A job with native histograms already requests protobuf. If only a target label enables them, they would replace the
	// classic histograms that text has.
	native := job.Config.ScrapeNativeHistogramsEnabled() || page.ScrapesNativeHistograms()
	// Federation has no starts. Only its protobuf has the native histograms, which would be stored as incomplete classic ones.
	federation := strings.HasSuffix(target.GetValue(commonmodel.MetricsPathLabel), "/federate")
	return job.DefaultProtocols && !native && !federation
}

// statusError is a response with a status other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("server returned HTTP status %.200s", e.text)
}

// rejectsFormat reports whether a request can have failed because of the formats that it has listed.
func rejectsFormat(err error) bool {
	status, ok := errors.AsType[*statusError](err)
	if !ok {
		return errors.Is(err, io.EOF) // The handler has crashed.
	}

	switch status.code {
	case http.StatusBadRequest, http.StatusNotAcceptable, http.StatusUnsupportedMediaType, http.StatusInternalServerError, http.StatusNotImplemented:
		return true
	}
	return false
}

// textFallback spares a target whose protobuf does not work most of the additional requests. The pause doubles each time,
// from no scrape at all, so that a single error does not cost a target its start timestamps. The zero value tries protobuf.
type textFallback struct {
	remaining int // scrapes that request only text
	pause     int // the next value of remaining
}

// extend records that text has worked immediately after protobuf has failed.
func (f *textFallback) extend() {
	f.remaining = f.pause
	f.pause = min(2*f.pause+1, maxTextScrapes)
}
