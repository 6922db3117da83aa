package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	pathImport           = "/api/v1/import"
	pathImportPrometheus = pathImport + "/prometheus"
)

// writeLineProtocol serves the write paths of InfluxDB.
func (h *Handler) writeLineProtocol(ctx *fasthttp.RequestCtx) {
	h.writeText(ctx, false)
}

// importText serves the import paths.
func (h *Handler) importText(ctx *fasthttp.RequestCtx) {
	h.writeText(ctx, true)
}

// writeText responds with 2xx if everything is stored, 400 if something can never be stored, and 503 if the sender
// should retry.
func (h *Handler) writeText(ctx *fasthttp.RequestCtx, isImport bool) {
	if !ctx.IsPost() && !ctx.IsPut() {
		ctx.Response.Header.Set("Allow", "POST, PUT")
		h.answer(ctx, protocolText, fasthttp.StatusMethodNotAllowed, "send samples with POST")
		return
	}
	params, err := textParamsOf(ctx, h.o.Clock.Now())
	if err == nil {
		h.databases.add(scope.Of(ctx).String(), params.DB)
		err = h.serve(ctx, true, func(r *Request) error {
			if isImport {
				r.appender = h.o.ImportAppender
				r.source = notLive
				r.client.isContinuous = false
			}

			err := r.storeText(ctx.PostBody(), params)
			if params.hasNaming {
				ctx.Response.Header.Set(HeaderInfluxNaming, params.naming.header())
			}
			return err
		})
	}
	h.conclude(ctx, protocolText, err)
}

// TextOptions describe how to read a text.
type TextOptions struct {
	Format           Format        // empty: detect it with Guess
	Precision        time.Duration // unit of timestamps in line protocol; default nanoseconds
	DefaultTimestamp int64         // in milliseconds, for samples without a timestamp
	// DB, Bucket and Policy are the InfluxDB database, bucket and retention policy. DB becomes the label db, and
	// the others become labels as InfluxNaming specifies. A tag of the same name takes precedence, because it
	// may be all that distinguishes two series.
	DB, Bucket, Policy string
}

// namedPolicy returns the retention policy, or "" if it is InfluxDB's default one, which most clients omit.
func (o *TextOptions) namedPolicy() string {
	if o.Policy == "autogen" || o.Policy == "default" {
		return ""
	}
	return o.Policy
}

// extraLabels returns the labels to add to every series, sorted by name.
func (o *TextOptions) extraLabels(naming InfluxNaming, overrides map[string]string) []extraLabel {
	extra := map[string]extraLabel{}
	if o.DB != "" {
		extra["db"] = extraLabel{Label: labels.Label{Name: "db", Value: o.DB}}
	}
	if o.Bucket != "" && naming.BucketLabel {
		extra["bucket"] = extraLabel{Label: labels.Label{Name: "bucket", Value: o.Bucket}}
	}
	if policy := o.namedPolicy(); policy != "" && naming.PolicyLabel {
		extra["rp"] = extraLabel{Label: labels.Label{Name: "rp", Value: policy}}
	}
	for name, value := range overrides {
		extra[name] = extraLabel{labels.Label{Name: name, Value: value}, true}
	}
	return slices.SortedFunc(maps.Values(extra), func(a, b extraLabel) int { return strings.Compare(a.Name, b.Name) })
}

// textParams are the URL parameters of a request with a text body.
type textParams struct {
	TextOptions
	overrides map[string]string // labels that replace those of every series
	validate  bool              // store nothing if a line of line protocol is invalid

	naming    InfluxNaming // set by loadNaming
	hasNaming bool
}

func textParamsOf(ctx *fasthttp.RequestCtx, now time.Time) (*textParams, error) {
	switch encoding := strings.ToLower(string(ctx.Request.Header.ContentEncoding())); encoding {
	case "deflate", "br", "snappy": // gzip and zstd are detected from the body, and some scripts put a charset here.
		return nil, fmt.Errorf("%w: content encoding %q; expected gzip or zstd; send remote write requests to /api/v1/write", ErrUnsupported, encoding)
	}
	p := &textParams{TextOptions: TextOptions{DefaultTimestamp: now.UnixMilli()}, overrides: map[string]string{}}
	if path := string(ctx.Path()); influxhttp.IsWritePath(path) {
		p.Format = LineProtocol
		if path == influxhttp.PathWrite3 || strings.HasPrefix(path, influxhttp.Prefix) {
			p.Precision = autoPrecision // the default of InfluxDB 3 and of VictoriaMetrics
		}
	}
	for name, value := range ctx.QueryArgs().All() {
		if err := p.set(string(name), string(value)); err != nil {
			return nil, err
		}
	}
	extra, err := extraLabelsOf(ctx)
	maps.Copy(p.overrides, extra)
	return p, err
}

func (p *textParams) set(name, value string) (err error) {
	switch name {
	case "precision":
		if value == "auto" {
			p.Precision = autoPrecision
		} else if value != "" {
			p.Precision, err = ParsePrecision(value)
		}
	case "accept_partial":
		p.validate = strings.EqualFold(value, "false")
	case "db":
		p.DB = value
	case "bucket":
		p.Bucket = value
	case "rp":
		p.Policy = value
	case "u", "p": // The server has already checked the credentials.
	case "consistency", "org", "orgID", "no_sync", "_": // These have no effect.
	case "extra_label": // See extraLabelsOf.
	case "format":
		p.Format = Format(strings.ToLower(value))
	case "timestamp":
		if p.DefaultTimestamp, err = strconv.ParseInt(value, 10, 64); err != nil {
			return fmt.Errorf("%w: timestamp: expected milliseconds", ErrMalformed)
		}
	default:
		return fmt.Errorf("%w: unknown parameter %.100q: valid parameters are extra_label, format and timestamp", ErrMalformed, name)
	}
	return err
}

// StoreText stores the samples of a text, which may be compressed with gzip or zstd. The error reports
// both invalid input and rejected series. Other samples of the text may be stored despite an error.
func (r *Request) StoreText(body []byte, o TextOptions) error {
	return r.storeText(body, &textParams{TextOptions: o})
}

func (r *Request) storeText(body []byte, p *textParams) error {
	if p.validate && p.Format == LineProtocol {
		if err := r.loadNaming(p); err != nil {
			return err
		}
		if err := r.validateLines(body, p); err != nil {
			return fmt.Errorf("nothing was stored because accept_partial is false: %w", err)
		}
	}
	return r.storeParsed(p, func(out *textBatch) error { return r.parseText(body, p, out) })
}

// loadNaming sets p.naming if the text needs it. Only such a request waits for the defaults of the store.
func (r *Request) loadNaming(p *textParams) (err error) {
	if p.Format != LineProtocol && p.Bucket == "" {
		return nil
	}
	p.naming, err = r.h.o.Naming.Influx(r.Context())
	p.hasNaming = err == nil
	return err
}

// validateLines parses line protocol without storing it. It has its own budget, so that the body is
// not charged twice.
func (r *Request) validateLines(body []byte, p *textParams) error {
	trial := r.h.newRequest(r.Context(), body)
	defer trial.budget.release()

	out := trial.newTextBatch()
	defer r.h.release(out.d)
	out.emit = func(*model.Batch) error { return nil }

	in, err := trial.openText(body, &out.d.file)
	if err != nil {
		return err
	}
	if err := newLineParser(p.TextOptions, p.naming, out).parse(in); err != nil {
		return err
	}
	return trial.rejections()
}

// storeParsed stores the samples that parse adds to a batch, within the limits of the request.
func (r *Request) storeParsed(p *textParams, parse func(*textBatch) error) error {
	if err := r.loadNaming(p); err != nil {
		return err
	}

	r.assignedTimestamp = p.DefaultTimestamp
	out := r.newTextBatch()
	defer r.h.release(out.d)
	out.keys.setExtra(p.extraLabels(p.naming, p.overrides))
	if len(p.overrides) > 0 || p.Format == LineProtocol {
		out.collisions = newCollisions(r.h.seed, &out.d.ranges)
	}

	err := parse(out)
	if errors.Is(err, ErrMalformed) {
		r.h.metrics.malformed.Inc()
	}
	return errors.Join(err, r.rejections())
}

func (r *Request) parseText(body []byte, p *textParams, out *textBatch) error {
	o := p.TextOptions
	in, err := r.openText(body, &out.d.file)
	if err != nil {
		return err
	}
	var start []byte
	if o.Format == "" {
		buffer := bytes.NewBuffer(out.d.body[:0])
		if _, err := buffer.ReadFrom(io.LimitReader(in, batchBytes)); err != nil {
			return err
		}
		start = buffer.Bytes()
		out.d.body = start

		if o.Format, err = Guess(start); err != nil {
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		in = io.MultiReader(bytes.NewReader(start), in)
	}
	if o.Format != LineProtocol {
		err := parse(o.Format, in, o.DefaultTimestamp, out)
		if errors.Is(err, ErrMalformed) && csvHeader.Match(start) {
			return fmt.Errorf("%w: the input looks like CSV, which the server does not parse; %s", ErrMalformed, csvAdvice)
		}
		return err
	}

	parser := newLineParser(o, p.naming, out)
	parser.check = newPointCheck(r, &o, p.naming)
	parser.ignored = r.ignoreStringField

	store := out.emit
	out.emit = func(b *model.Batch) error {
		if err := parser.check.recordPending(); err != nil {
			return err
		}
		return store(b)
	}

	if err = parser.parse(in); err != nil && !errors.Is(err, ErrMalformed) {
		return err
	}
	return errors.Join(parser.check.report(), err)
}

// ignoreStringField reports a string field. It is not an error, because Telegraf sends some by default.
func (r *Request) ignoreStringField(name string) {
	r.stringFields++
	r.h.metrics.stringFields.Inc()
	r.h.stringsLogged.Do(func() {
		r.h.o.Logger.WarnContext(r.Context(), "InfluxDB string fields are not stored; to keep one, send it as a number, "+
			"or as a tag of a numeric field (logged once)", "field", string(shorten([]byte(name))))
	})
}
