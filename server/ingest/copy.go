package ingest

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/shard/model"
)

// HandleCopy is like Handle, for samples that another server has already stored. It passes them to an Appender exactly
// as they are: relabeling, drops, scopes, series quotas and Options.Gate do not apply. The caller must authorize the request.
func (h *Handler) HandleCopy(rc *fasthttp.RequestCtx, to Appender) {
	p, err := protocolOf(string(rc.Request.Header.ContentType()), string(rc.Request.Header.ContentEncoding()))
	var res model.AppendResult
	if err == nil {
		err = h.serveAdmitted(rc, false, func(r *Request) (err error) {
			r.copyTo = to
			res, err = h.write(r, p, rc.PostBody())
			return err
		})
	}
	reportWritten(&rc.Response.Header, &res)
	h.conclude(rc, p, err)
}

// appendCopy replaces the stages of append for HandleCopy.
func (r *Request) appendCopy(b *model.Batch) (model.AppendResult, error) {
	ctx, cancel := context.WithTimeout(r.Context(), r.h.o.RequestTimeout)
	defer cancel()
	res, err := r.copyTo.Append(ctx, b)
	if err != nil {
		return res, err
	}
	r.count(&res, relabeler.Dropped{})
	r.h.refusals.noteAll(r.Context(), b, res.Rejected)
	return res, nil
}
