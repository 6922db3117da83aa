package forward

import (
	"context"
	_ "embed"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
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
			Summary: "List the periods of rejected or abandoned samples of remote write destinations, and send them again",
			Role:    auth.Admin, Group: "admin",
			Params: "destination dry_run", Strict: true,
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
	return f.Resend(ctx, p.Get("destination"), dryRun)
}
