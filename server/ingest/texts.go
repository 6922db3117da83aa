package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// Texts takes samples as text, by POST: the formats of Guess at the paths of VictoriaMetrics, and
// line protocol at those of InfluxDB. It
// shares the limits of its Handler and is safe for concurrent use.
type Texts struct{ h *Handler }

// Texts returns what takes text for the same storage.
func (h *Handler) Texts() *Texts { return &Texts{h} }

// Handle answers the request if its path is one of those; false: it is not. The answer is 204 when
// everything is stored, 400 when something never will be, and 503 when it is worth trying again.
func (t *Texts) Handle(ctx *fasthttp.RequestCtx) bool {
	switch string(ctx.Path()) {
	case "/api/v1/import", "/api/v1/import/prometheus":
	case pathInflux, pathInflux2:
		defer influxError(ctx)
	case pathInfluxQuery:
		if !ctx.IsPost() { // the web page has that path too
			return false
		}
		influxQuery(ctx)
		return true
	default:
		return false
	}
	if !ctx.IsPost() && !ctx.IsPut() {
		ctx.Response.Header.Set("Allow", "POST, PUT")
		t.h.answer(ctx, protocolText, fasthttp.StatusMethodNotAllowed, "send samples with POST")
		return true
	}
	to, err := t.receiver(ctx)
	if err == nil {
		err = t.h.text(ctx.PostBody(), to)
		quota.Stored(ctx, to.stored)
	}
	t.h.conclude(ctx, protocolText, err)
	return true
}

// receiver stores what is read of one text, and counts what is refused.
type receiver struct {
	h         *Handler
	ctx       context.Context // of the request
	format    Format          // "": what it looks like
	unit      time.Duration   // of times in line protocol
	defaultTS int64           // milliseconds, of samples without a time
	extra     []labels.Label  // which each series gets; without a value: loses
	stored    int             // samples
	refused   int             // series in whole or part
	first     error           // why
	key       string          // of that series
}

func (t *Texts) receiver(ctx *fasthttp.RequestCtx) (*receiver, error) {
	switch encoding := strings.ToLower(string(ctx.Request.Header.ContentEncoding())); encoding {
	case "deflate", "br", "snappy": // gzip and zstd are told by the body, and scripts name a charset here
		return nil, fmt.Errorf("%w: content encoding %q; want gzip or zstd, or send remote-write to /api/v1/write", ErrUnsupported, encoding)
	}
	r := &receiver{h: t.h, ctx: contextOf(ctx), defaultTS: time.Now().UnixMilli()}
	influx := string(ctx.Path()) == pathInflux || string(ctx.Path()) == pathInflux2
	if influx {
		r.format, r.unit = LineProtocol, time.Nanosecond
	}
	for name, value := range ctx.QueryArgs().All() {
		switch string(name) {
		case "precision":
			var err error
			if r.unit, err = precisionOf(string(value)); err != nil {
				return nil, err
			}
		case "db":
			r.extra = append(r.extra, labels.Label{Name: "db", Value: string(value)})
		case "rp", "consistency", "org", "orgID", "bucket", "u", "p", "_": // which mean nothing here
		case "extra_label":
			k, v, ok := strings.Cut(string(value), "=")
			if !ok {
				return nil, fmt.Errorf("%w: extra_label: want name=value", ErrMalformed)
			}
			r.extra = append(r.extra, labels.Label{Name: k, Value: v})
		case "format":
			r.format = Format(bytes.ToLower(value))
		case "timestamp":
			var err error
			if r.defaultTS, err = strconv.ParseInt(string(value), 10, 64); err != nil {
				return nil, fmt.Errorf("%w: timestamp: want milliseconds", ErrMalformed)
			}
		default:
			return nil, fmt.Errorf("%w: unknown parameter %.100q: known are extra_label, format and timestamp", ErrMalformed, name)
		}
	}
	return r, nil
}

// text reads a body, packed or not, batch by batch.
func (h *Handler) text(body []byte, to *receiver) error {
	if err := h.enter(len(body)); err != nil {
		return err
	}
	defer h.leave(len(body))
	h.metrics.wireBytes.Add(float64(len(body)))
	plain, err := textfile.NewReader(bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	in := &bounded{r: plain, left: unfold * h.o.MaxBodyBytes}
	begins, err := io.ReadAll(io.LimitReader(in, batchBytes))
	if err != nil {
		return err
	}
	all := io.MultiReader(bytes.NewReader(begins), in)
	if to.format == "" {
		if to.format, err = Guess(begins); err != nil {
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		}
	}
	if to.format == LineProtocol {
		err = ParseLineProtocol(all, to.unit, to.defaultTS, to.store)
	} else {
		err = Parse(to.format, all, to.defaultTS, to.store)
	}
	if errors.Is(err, ErrMalformed) {
		h.metrics.malformed.Inc()
	}
	return errors.Join(err, to.refusal())
}

// bounded fails where a text unfolds to more than is allowed.
type bounded struct {
	r    io.Reader
	left int
}

// Read implements io.Reader.
func (b *bounded) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	if b.left -= n; b.left < 0 {
		return 0, fmt.Errorf("%w: it unfolds to too much", ErrTooLarge)
	}
	return n, err
}

// store is what a parser hands its batches to.
func (r *receiver) store(b *model.Batch) error {
	if len(r.extra) > 0 {
		for i := range b.Series {
			all := labels.NewBuilder(model.KeyLabels(b.Series[i].Key))
			for _, l := range r.extra {
				all.Set(l.Name, l.Value)
			}
			b.Series[i].Key = model.AppendKey(nil, all.Labels())
		}
	}
	res, err := r.h.append(r.ctx, b)
	if err != nil {
		return err
	}
	r.stored += res.Samples + res.Histograms
	r.h.metrics.rejected.Add(float64(len(res.Rejected)))
	if r.refused += len(res.Rejected); r.first == nil && len(res.Rejected) > 0 {
		x := res.Rejected[0]
		r.first, r.key = x.Err, keyText(b.Series[x.Series].Key)
	}
	return nil
}

func (r *receiver) refusal() error {
	if r.refused == 0 {
		return nil
	}
	return refused(r.refused, "series in whole or part", r.first, r.key)
}
