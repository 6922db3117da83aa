package changes

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/selector"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// Path is the path of the route.
const Path = "/api/v1/changes"

const (
	defaultLimit = 20
	// defaultSeriesLimit applies if each series has its own row.
	defaultSeriesLimit = 200
	maxLimit           = 1000
	// maxWorkers is the number of goroutines beyond which the sequential part of a search dominates.
	maxWorkers = 8
)

// Finder serves the search for changes.
type Finder struct {
	reader    model.Reader // without a scope
	parser    parser.Parser
	timeout   time.Duration
	maxSeries int
}

// New returns a Finder that reads from r. A request fails after timeout, or if it matches more than maxSeries
// series. A maxSeries of 0 means no limit.
func New(r model.Reader, p parser.Parser, timeout time.Duration, maxSeries int) *Finder {
	return &Finder{reader: r, parser: p, timeout: timeout, maxSeries: maxSeries}
}

func (f *Finder) serve(rc *fasthttp.RequestCtx) {
	res, err := f.find(rc)
	if err != nil {
		api.Fail(rc, err)
		return
	}
	httpjson.Write(rc, fasthttp.StatusOK, res)
}

func (f *Finder) find(rc *fasthttp.RequestCtx) (*response, error) {
	req, err := f.parseRequest(rc.QueryArgs())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(api.Context(context.Background(), rc), f.timeout)
	defer cancel()
	defer socket.Watch(rc.Conn(), 100*time.Millisecond, cancel)()
	// The search looks up only the metrics of series in the scope. Scoped metadata would require all names in the history.
	metadata, err := f.reader.Metadata(ctx, "")
	if err != nil {
		return nil, err
	}
	workers := min(cmp.Or(quota.Allowance(rc).Workers, runtime.GOMAXPROCS(0)), maxWorkers)
	reader := query.Metered(query.Scoped(f.reader))
	g := newGrid(req.start, req.end, time.Now())
	metrics, err := loadCatalog(ctx, reader, g, metadata)
	if err != nil {
		return nil, err
	}
	s := newSearch(ctx, g, metrics, workers, req.isPerSeries)
	if err := s.run(ctx, reader, metrics.withoutBuckets(req.matchers), f.maxSeries); err != nil {
		return nil, err
	}
	return s.response(req.limit), nil
}

type request struct {
	start, end  time.Time
	matchers    []*labels.Matcher
	limit       int
	isPerSeries bool // see ranking
}

func (f *Finder) parseRequest(args *fasthttp.Args) (*request, error) {
	req := &request{matchers: allSeries()}
	var err error
	if req.start, err = routing.ParseTime(string(args.Peek("start"))); err != nil {
		return nil, api.BadParam("start", err)
	}
	if req.end, err = routing.ParseTime(string(args.Peek("end"))); err != nil {
		return nil, api.BadParam("end", err)
	}
	if !req.end.After(req.start) {
		return nil, api.BadParam("end", errors.New("must be after start"))
	}
	if s := string(args.Peek("limit")); s != "" {
		if req.limit, err = strconv.Atoi(s); err != nil || req.limit < 1 || req.limit > maxLimit {
			return nil, api.BadParam("limit", errors.New("expected a number from 1 to "+strconv.Itoa(maxLimit)))
		}
	}
	if s := string(args.Peek("match[]")); s != "" {
		vs, err := selector.Parse(f.parser, s)
		if err != nil {
			return nil, api.BadParam("match[]", err)
		}
		req.matchers = vs.LabelMatchers
	}
	req.isPerSeries = slices.ContainsFunc(req.matchers, selectsOneFamily)
	if req.isPerSeries {
		req.limit = cmp.Or(req.limit, defaultSeriesLimit)
	}
	req.limit = cmp.Or(req.limit, defaultLimit)
	return req, nil
}

// selectsOneFamily reports whether m lists metric names that all belong to one family.
func selectsOneFamily(m *labels.Matcher) bool {
	if m.Name != commonmodel.MetricNameLabel {
		return false
	}
	if m.Type != labels.MatchRegexp {
		return m.Type == labels.MatchEqual
	}
	families := map[string]bool{}
	for _, name := range m.SetMatches() {
		families[familyOf(name)] = true
	}
	return len(families) == 1
}
