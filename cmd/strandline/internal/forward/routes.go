package forward

import (
	"context"
	_ "embed"
	"errors"
	"time"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
)

// ResendPath is the route of Forwarder.Resend.
const ResendPath = "/api/v1/admin/remote_write/resend"

// ImportLimitPath is the route of Forwarder.ImportLimit.
const ImportLimitPath = "/api/v1/import/limit"

//go:embed openapi.yaml
var definitions string

// Routes returns the routes that resend samples and report the ImportLimit. See [server.Feature].
func (f *Forwarder) Routes() []api.Route {
	return api.Declare(api.SectionAdministration, definitions, []api.Route{
		{
			Methods: []string{"POST"}, Path: ResendPath,
			Summary: "List the periods of rejected or abandoned samples of remote write destinations, and send them or a given period again",
			Role:    auth.Admin, Group: "admin",
			Params: "destination start end dry_run", Strict: true,
			Response: api.Schema{Name: "RemoteWriteGaps", Value: []Gap{}},
			Data:     f.serveResend,
		},
		{
			Methods: []string{"GET"}, Path: ImportLimitPath,
			Summary: "Get the newest timestamp, in Unix milliseconds, that can be imported without being forwarded to another kind of system",
			Role:    auth.Write, Scoped: true, Group: "status",
			Response: api.Schema{Name: "ImportLimit", Value: ImportLimit{}},
			Data:     func(context.Context, api.Params) (any, error) { return f.ImportLimit(), nil },
		},
	})
}

func (f *Forwarder) serveResend(ctx context.Context, p api.Params) (any, error) {
	dryRun, err := p.Bool("dry_run")
	if err != nil {
		return nil, err
	}
	name := p.Get("destination")
	if p.Get("start") == "" && p.Get("end") == "" {
		return f.Resend(ctx, name, dryRun)
	}
	if name == "" {
		return nil, api.BadParam("destination", errors.New("required with a time range"))
	}
	period, err := parsePeriod(p, f.o.Node.Now())
	if err != nil {
		return nil, err
	}
	return f.ResendPeriod(ctx, name, period, dryRun)
}

// parsePeriod returns the range from the parameter start to the parameter end, whose default is now.
func parsePeriod(p api.Params, now time.Time) (period model.TimeRange, _ error) {
	if p.Get("start") == "" {
		return period, api.BadParam("start", errors.New("required with end"))
	}
	start, err := p.Time("start", now)
	if err != nil {
		return period, err
	}
	end, err := p.Time("end", now)
	if err != nil {
		return period, err
	}
	if end.Before(start) {
		return period, api.BadParam("start", errors.New("must not be after end, whose default is the current time"))
	}
	return model.TimeRange{MinT: start.UnixMilli(), MaxT: end.UnixMilli()}, nil
}
