package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/remote"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxReadRequest bounds a request unpacked: it holds selectors alone.
	maxReadRequest = 32 << 20
	// maxSnappyRatio is more than snappy can compress by.
	maxSnappyRatio = 22
	// maxReadFields limits the protobuf fields of a request. Two bytes decode to a 100-byte struct.
	maxReadFields = 50_000
)

// remoteRead answers Prometheus' remote read: samples, or chunks as they are made.
func (a *API) remoteRead(ctx context.Context, f *form) (*answer, error) {
	req, err := readRequest(f.rc.PostBody())
	if err != nil {
		return nil, badData(err)
	}
	if err := checkQueries(budget.Of(ctx), req.Queries); err != nil {
		return nil, err
	}
	chunked, err := wantsChunks(req.AcceptedResponseTypes)
	if err != nil {
		return nil, badData(err)
	}
	if q := req.Queries; len(q) == 1 && len(f.rc.Request.Header.Peek(headerAcceptLines)) > 0 {
		a.warnIfDownsampled(f, q[0].StartTimestampMs, "jsonl")
		return a.readLines(ctx, f, q[0])
	}
	for _, q := range req.Queries {
		a.warnIfDownsampled(f, q.StartTimestampMs, "remote read")
	}
	if chunked {
		return a.stream(ctx, nil, f.rc, "application/x-streamed-protobuf; proto=prometheus.ChunkedReadResponse",
			func(ctx context.Context) producer { return batched(a.frames(ctx, req)) })
	}
	return &answer{kind: "application/x-protobuf", packed: "snappy", data: func(e *encoder) error {
		return a.encodeSamples(ctx, e, req.Queries)
	}}, nil
}

// headerAcceptLines requests JSON lines as the response to a remote read, because only they can represent
// downsampled data and start timestamps. Clients that send the value 1 do not accept the temporality of samples.
const headerAcceptLines = "X-Strandline-Accept-JSON-Lines"

// readLines responds to a remote read with an export.
func (a *API) readLines(ctx context.Context, f *form, q *prompb.Query) (*answer, error) {
	ms, err := a.matchersOf(q.Matchers)
	if err != nil {
		return nil, badData(err)
	}
	a.q.UsedSelectors(ms)
	e := exporter{r: query.Metered(a.r), rename: a.withExternal, line: new([]byte), plainStarts: string(f.rc.Request.Header.Peek(headerAcceptLines)) == "1"}
	return a.stream(ctx, nil, f.rc, linesType, func(ctx context.Context) producer {
		return batched(exportLines(ctx, e, q.StartTimestampMs, q.EndTimestampMs, [][]*labels.Matcher{ms}))
	})
}

func readRequest(body []byte) (*prompb.ReadRequest, error) {
	n, err := snappy.DecodedLen(body)
	if err == nil && n > min(maxReadRequest, maxSnappyRatio*len(body)) {
		err = fmt.Errorf("snappy: the request is too large or too highly compressed (%d bytes, %d after decompression)", len(body), n)
	}
	if err != nil {
		return nil, err
	}
	raw, err := snappy.Decode(nil, body)
	if err != nil {
		return nil, err
	}
	if countFields(raw, 0) > maxReadFields {
		return nil, fmt.Errorf("%w: it has more than %d queries, matchers and other fields; split the request", query.ErrTooExpensive, maxReadFields)
	}
	req := &prompb.ReadRequest{}
	if err := req.Unmarshal(raw); err != nil {
		return nil, err
	}
	return req, nil
}

// ReadRequestSize returns the decompressed size that a remote-read body declares, in bytes, or 0 if
// the body is invalid.
func ReadRequestSize(body []byte) int {
	n, _ := snappy.DecodedLen(body)
	return n
}

// countFields returns an upper bound for the number of values that decoding a ReadRequest
// allocates, without decoding it. It stops counting above maxReadFields. The depth is 0 for the
// request, 1 for a query and 2 for its hints.
func countFields(msg []byte, depth int) int {
	n := 0
	for len(msg) > 0 && n <= maxReadFields {
		number, kind, tag := protowire.ConsumeTag(msg)
		size := -1
		if tag > 0 && kind != protowire.StartGroupType {
			size = protowire.ConsumeFieldValue(number, kind, msg[tag:])
		}
		if size < 0 { // The generated decoder is more lenient and may continue.
			return n + len(msg)
		}
		n++
		if kind == protowire.BytesType {
			switch value, _ := protowire.ConsumeBytes(msg[tag:]); {
			case depth == 0 && number == 2: // packed accepted_response_types
				n += len(value)
			case depth == 0 && number == 1, depth == 1 && number == 4: // queries, hints
				n += countFields(value, depth+1)
			}
		}
		msg = msg[tag+size:]
	}
	return n
}

// checkQueries applies the limits of match[] parameters to the queries of a remote read, and charges read for them.
// It simplifies their patterns as the PromQL parser does.
func checkQueries(read *budget.Read, queries []*prompb.Query) error {
	if len(queries) > query.MaxSelectors {
		return badData(fmt.Errorf("%w: it has %d queries, and the maximum is %d; split the request", query.ErrTooExpensive, len(queries), query.MaxSelectors))
	}
	var regexps query.RegexpBudget
	for _, q := range queries {
		for _, m := range q.Matchers {
			if m.Type != prompb.LabelMatcher_RE && m.Type != prompb.LabelMatcher_NRE {
				continue
			}
			m.Value = query.SimplifyList(m.Value)
			if _, err := read.ReserveParse(budget.RegexpBytes(m.Value)); err != nil {
				return err
			}
			if err := regexps.ChargeMatcher(m.Value); err != nil {
				return badData(err)
			}
		}
	}
	return nil
}

// wantsChunks picks the first type that the client accepts and we have.
func wantsChunks(accepted []prompb.ReadRequest_ResponseType) (bool, error) {
	known := map[prompb.ReadRequest_ResponseType]struct{}{prompb.ReadRequest_SAMPLES: {}, prompb.ReadRequest_STREAMED_XOR_CHUNKS: {}}
	for _, t := range accepted {
		if _, ok := known[t]; ok {
			return t == prompb.ReadRequest_STREAMED_XOR_CHUNKS, nil
		}
	}
	if len(accepted) > 0 {
		return false, fmt.Errorf("server does not support any of the requested response types: %v; supported: %v", accepted, known)
	}
	return false, nil
}

// eachSelected calls fn for each series that a query selects, in the order of their labels.
func (a *API) eachSelected(ctx context.Context, q *prompb.Query, fn func(storage.Series) error) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	ms, err := a.matchersOf(q.Matchers)
	if err != nil {
		return badData(err)
	}
	if ms, err = a.withoutOperatorReplica(ctx, ms); err != nil {
		return err
	}
	a.q.UsedSelectors(ms)
	start, end := q.StartTimestampMs, q.EndTimestampMs
	if h := q.Hints; h != nil && (h.StartMs != 0 || h.EndMs != 0) { // the range that the selector needs
		start, end = h.StartMs, h.EndMs
	}
	return a.q.Queryable().Each(ctx, start, end, ms, fn)
}

// matchersOf reads matchers. The series here lack the external labels, which their readers know
// them by.
func (a *API) matchersOf(list []*prompb.LabelMatcher) ([]*labels.Matcher, error) {
	kinds := map[prompb.LabelMatcher_Type]labels.MatchType{
		prompb.LabelMatcher_EQ: labels.MatchEqual, prompb.LabelMatcher_NEQ: labels.MatchNotEqual,
		prompb.LabelMatcher_RE: labels.MatchRegexp, prompb.LabelMatcher_NRE: labels.MatchNotRegexp,
	}
	external := a.opts.ExternalLabels()
	out := make([]*labels.Matcher, len(list))
	for i, m := range list {
		kind, ok := kinds[m.Type]
		if !ok {
			return nil, errors.New("invalid matcher type")
		}
		value := m.Value
		if kind == labels.MatchEqual && value != "" && value == external.Get(m.Name) {
			value = ""
		}
		var err error
		if out[i], err = labels.NewMatcher(kind, m.Name, value); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// withoutOperatorReplica removes the matchers with which a Prometheus of the Operator selects its own replica, if that
// label is renamed. It then reads the deduplicated series, because old samples are stored for only one of the replicas.
func (a *API) withoutOperatorReplica(ctx context.Context, matchers []*labels.Matcher) ([]*labels.Matcher, error) {
	selectsValue := func(m *labels.Matcher, name string) bool {
		return m.Name == name && m.Type == labels.MatchEqual && m.Value != ""
	}
	if !slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return selectsValue(m, model.OperatorReplicaLabel) }) {
		return matchers, nil
	}
	replicaLabel, err := a.opts.RenamedReplicaLabel(ctx)
	if err != nil || replicaLabel == "" {
		return matchers, err
	}

	return slices.DeleteFunc(matchers, func(m *labels.Matcher) bool {
		return selectsValue(m, model.OperatorReplicaLabel) || selectsValue(m, replicaLabel)
	}), nil
}

// withExternal adds the external labels that a series does not have itself.
func (a *API) withExternal(ls labels.Labels) labels.Labels {
	external := a.opts.ExternalLabels()
	if external.IsEmpty() {
		return ls
	}
	b := labels.NewBuilder(ls)
	external.Range(func(l labels.Label) {
		if !ls.Has(l.Name) {
			b.Set(l.Name, l.Value)
		}
	})
	return b.Labels()
}

// encodeSamples appends a ReadResponse in Snappy's block format. That has the uncompressed size, and then elements
// that refer only to earlier bytes, so the message is compressed in parts and never held in its full size.
func (a *API) encodeSamples(ctx context.Context, e *encoder, queries []*prompb.Query) error {
	plain := &encoder{max: e.max, flush: func(piece []byte) error {
		e.buf = append(e.buf, snappyElements(piece)...)
		return e.check()
	}}
	for _, q := range queries {
		at, before := len(e.buf), plain.flushed
		if err := a.encodeResult(ctx, plain, q); err != nil {
			return err
		}
		if err := plain.flushAll(); err != nil {
			return err
		}
		head := protowire.AppendTag(nil, 1, protowire.BytesType)
		head = protowire.AppendVarint(head, uint64(plain.flushed-before))
		e.buf = slices.Insert(e.buf, at, snappyElements(head)...)
		plain.flushed += len(head)
	}
	e.buf = slices.Insert(e.buf, 0, protowire.AppendVarint(nil, uint64(plain.flushed))...)
	return nil
}

// snappyElements returns the compressed form of b without its size.
func snappyElements(b []byte) []byte {
	return snappy.Encode(nil, b)[protowire.SizeVarint(uint64(len(b))):]
}

// encodeResult appends the fields of a QueryResult, with all samples that a query selects.
func (a *API) encodeResult(ctx context.Context, e *encoder, q *prompb.Query) error {
	var it chunkenc.Iterator
	var series []byte
	memory := budget.Meter{Read: budget.Of(ctx)}
	defer memory.ReleaseTo(0)
	return a.eachSelected(ctx, q, func(s storage.Series) (err error) {
		it = s.Iterator(it)
		if series, err = appendSamples(model.AppendKey(series[:0], a.withExternal(s.Labels())), it); err != nil {
			return err
		}
		if err := memory.GrowTo(3 * len(series)); err != nil { // with its copy in e, and the compressed form
			return err
		}
		e.buf = protowire.AppendTag(e.buf, 1, protowire.BytesType)
		e.buf = protowire.AppendBytes(e.buf, series)
		return e.check()
	})
}

func appendSamples(b []byte, it chunkenc.Iterator) ([]byte, error) {
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		if kind == chunkenc.ValFloat {
			t, v := it.At()
			b = remote.AppendSample(b, t, v)
			continue
		}
		var p prompb.Histogram
		if kind == chunkenc.ValHistogram {
			p = prompb.FromIntHistogram(it.AtHistogram(nil))
		} else {
			p = prompb.FromFloatHistogram(it.AtFloatHistogram(nil))
		}
		var err error
		if b, err = remote.AppendHistogram(b, &p); err != nil {
			return b, err
		}
	}
	return b, it.Err()
}
