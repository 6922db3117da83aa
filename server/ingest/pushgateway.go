package ingest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/url"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// base64Suffix follows a label name in a Pushgateway path if the value is encoded in base64url.
const base64Suffix = "@base64"

// cutPushPath returns the grouping key of a Pushgateway path, such as job/backup/host/a.
func cutPushPath(path string) (key string, ok bool) {
	key, ok = strings.CutPrefix(strings.TrimPrefix(path, pathImportPrometheus), "/metrics/")
	return key, ok && (strings.HasPrefix(key, "job/") || strings.HasPrefix(key, "job"+base64Suffix+"/"))
}

// push handles a request of a Pushgateway client. The client libraries accept only the status codes of the Pushgateway.
func (h *Handler) push(ctx *fasthttp.RequestCtx) {
	if !ctx.IsPost() && !ctx.IsPut() && !ctx.IsDelete() {
		ctx.Response.Header.Set("Allow", "POST, PUT, DELETE")
		h.answer(ctx, protocolText, fasthttp.StatusMethodNotAllowed, "Pushgateway requests must use POST, PUT or DELETE")
		return
	}

	params, err := textParamsOf(ctx, h.o.Clock.Now())
	if err == nil {
		extra := maps.Clone(params.overrides)
		// ctx.Path is normalized, which would remove values such as "..".
		err = addGroupingLabels(params.overrides, string(ctx.URI().PathOriginal()))
		maps.Copy(params.overrides, extra) // The client's path must not override the extra_label of a proxy.
	}
	if err == nil {
		err = h.serve(ctx, true, func(r *Request) error { return r.applyPush(ctx, params) })
	}

	switch {
	case err != nil:
		h.conclude(ctx, protocolText, err)
	case ctx.IsDelete():
		h.answer(ctx, protocolText, fasthttp.StatusAccepted, "")
	default:
		h.answer(ctx, protocolText, fasthttp.StatusOK, "")
	}
}

// applyPush stores the samples of a push, changes its group, and then stores its time.
func (r *Request) applyPush(rc *fasthttp.RequestCtx, p *textParams) error {
	r.push = r.newPush(rc, p)
	if rc.IsDelete() {
		return r.changeGroup()
	}

	pushTime, err := r.storePush(&rc.Request, p)
	if err != nil {
		return r.failPush(err)
	}

	if pushTime != nil && r.push != nil {
		r.push.Add(pushTime)
	}
	if err := r.changeGroup(); err != nil {
		return r.failPush(err)
	}
	if pushTime == nil {
		return nil
	}

	// This comes last, because a job whose pushes fail must not appear to be healthy.
	return r.storePushTime(pushTime)
}

// failPush keeps the group of a failed push from replacing the samples that it has stored. It returns the error for the client.
func (r *Request) failPush(cause error) error {
	// After a timeout, another attempt would only delay the error, and the client repeats the push.
	if r.push == nil || r.stored == 0 || errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}

	ctx, cancel := context.WithTimeout(r.Context(), r.h.o.RequestTimeout)
	defer cancel()
	return cmp.Or(r.h.o.PushGroups.ApplyFailed(ctx, r.push), cause)
}

// changeGroup applies the request to its group, if it has one.
func (r *Request) changeGroup() error {
	if r.push == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(r.Context(), r.h.o.RequestTimeout)
	defer cancel()
	err := r.h.o.PushGroups.Apply(ctx, r.push)
	if errors.Is(err, pushgroups.ErrLimit) {
		return fmt.Errorf("%w; the samples are stored once, but the group is %w", err, errRefused)
	}
	return err
}

// newPush returns the change of a request to its group, or nil if its samples are only stored once.
func (r *Request) newPush(rc *fasthttp.RequestCtx, p *textParams) *pushgroups.Push {
	// The clients of VictoriaMetrics' path never delete their groups, because it keeps none.
	isImport := bytes.HasPrefix(rc.URI().PathOriginal(), []byte(pathImportPrometheus))
	hasOwnTime := rc.QueryArgs().Has("timestamp") && !rc.IsDelete()
	if r.h.o.PushGroups == nil || isImport || hasOwnTime {
		return nil
	}

	mode := pushgroups.ReplaceGroup
	if rc.IsPost() {
		mode = pushgroups.ReplaceMetrics
	} else if rc.IsDelete() {
		mode = pushgroups.DeleteGroup
	}
	sender := pushgroups.Sender{Team: auth.Of(rc).Team, Scope: r.client.scope, Share: r.client.owner, IsOperator: r.client.isOperator}
	return pushgroups.NewPush(mode, sender, p.overrides, p.DefaultTimestamp)
}

// StoredKeys implements pushgroups.Relabeler. The keys must already have the labels that the scope sets.
func (h *Handler) StoredKeys(within *scope.Scope) func(key []byte) []byte {
	policy := relabeler.NewPolicy(nil, within.Fixed(), within)
	return func(key []byte) []byte {
		return bytes.Clone(policy.Key(h.KeyAfterRelabeling(key))) // The policy reuses its buffer.
	}
}

// addGroupingLabels adds the labels of a Pushgateway path, which is still percent-encoded, to dst.
func addGroupingLabels(dst map[string]string, path string) error {
	key, ok := cutPushPath(strings.Replace(path, "/job%40", "/job@", 1))
	parts := strings.Split(key, "/")
	if n := len(parts); n%2 == 1 && parts[n-1] == "" { // a trailing slash
		parts = parts[:n-1]
	}
	if !ok || len(parts)%2 == 1 {
		return fmt.Errorf("%w: the path must be /metrics/job/<job>, followed by pairs of /<label>/<value>; "+
			"write a value that contains a slash as /<label>@base64/<base64url value>", ErrMalformed)
	}
	var job string
	for i := 0; i < len(parts); i += 2 {
		name, value, err := groupingLabel(parts[i], parts[i+1])
		if err != nil {
			return fmt.Errorf("%w: label %.100q in the path: %w", ErrMalformed, parts[i], err)
		}
		if dst[name] = value; i == 0 {
			job = value
		}
	}
	if dst["job"] = job; job == "" {
		return fmt.Errorf("%w: the job name in the path is empty", ErrMalformed)
	}
	return nil
}

func groupingLabel(rawName, rawValue string) (name, value string, err error) {
	name, nameErr := url.PathUnescape(rawName)
	value, valueErr := url.PathUnescape(rawValue)
	if err := cmp.Or(nameErr, valueErr); err != nil {
		return "", "", err
	}
	name, encoded := strings.CutSuffix(name, base64Suffix)
	if name == "" || strings.HasPrefix(name, "__") {
		return "", "", errors.New("the name must not be empty or start with __")
	}
	if !encoded {
		return name, value, nil
	}
	decoded, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(value, "="))
	return name, string(decoded), err
}

// storePush stores the body of a push. It returns the sample with the time of the push, or nil if that is not stored.
func (r *Request) storePush(req *fasthttp.Request, p *textParams) (pushTime *model.Batch, _ error) {
	timeSeries := newPushTimeSeries(r.client.scope)
	err := r.storeParsed(p, func(out *textBatch) error {
		out.collisions.strict = true // The path always sets the label job, so collisions are checked.
		timeSeries.setPathLabels(out)
		out.emit = func(b *model.Batch) error {
			timeSeries.observe(b)
			return r.store(b)
		}
		return r.parsePush(req, p, out)
	})
	if err != nil {
		return nil, err
	}

	key, err := r.pushTimeKey(timeSeries, len(req.Body()) > 0)
	if key == nil {
		return nil, err
	}
	return &model.Batch{
		Series: []model.BatchSeries{{Key: key, To: 1}},
		T:      []int64{p.DefaultTimestamp},
		V:      []float64{pushgroups.TimeValue(p.DefaultTimestamp)},
	}, nil
}

// parsePush adds the samples in the body of a push to a batch.
func (r *Request) parsePush(req *fasthttp.Request, p *textParams, out *textBatch) error {
	kind, params, _ := mime.ParseMediaType(string(req.Header.ContentType())) // Scripts send text with any type.
	if kind != "application/vnd.google.protobuf" {
		return r.parseText(req.Body(), p, out)
	}
	if params["proto"] != "io.prometheus.client.MetricFamily" || params["encoding"] != "delimited" {
		return fmt.Errorf("%w: protobuf requires proto=io.prometheus.client.MetricFamily and encoding=delimited", ErrUnsupported)
	}

	body, err := r.decompress(string(req.Header.ContentEncoding()), req.Body())
	if err != nil {
		return err
	}
	return parseFamilies(body, p.DefaultTimestamp, out)
}
