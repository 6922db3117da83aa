package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/query"
)

// maxTargetMetadata is the maximum number of entries in a response of targets/metadata.
const maxTargetMetadata = 250_000

// Scraper provides the data of the targets and scrape_pools endpoints. Its results must not contain
// credentials. It is called concurrently, and callers must not modify the lists that it returns.
type Scraper interface {
	// Pools returns the sorted names of the scrape jobs.
	Pools() []string
	// PoolConfig returns the configuration of a job as YAML, or an error if the job does not exist.
	PoolConfig(pool string) (string, error)
	// RelabelRules returns the relabel_configs of a job, or an error if the job does not exist.
	RelabelRules(pool string) ([]*relabel.Config, error)
	// Targets returns the targets of the whole cluster.
	Targets(context.Context, TargetQuery) (*Targets, error)
	// TargetMetadata returns the metadata that the targets of the whole cluster expose.
	TargetMetadata(context.Context, TargetMetadataQuery) ([]TargetMetadata, error)
}

// TargetQuery selects targets.
type TargetQuery struct {
	Pool            string // "" selects all pools
	Active, Dropped bool
}

// Targets is the response of /api/v1/targets.
type Targets struct {
	Active        []Target        `json:"activeTargets"`
	Dropped       []DroppedTarget `json:"droppedTargets"`
	DroppedCounts map[string]int  `json:"droppedTargetCounts"`
	// Warnings explain why targets may be missing. They become the warnings of the response.
	Warnings []string `json:"-"`
	// Duplicates describe the endpoints that are scraped more than once. They also become warnings, but not for a
	// request with a scope, whose targets are complete.
	Duplicates []string `json:"-"`
}

func (t *Targets) encode(e *encoder) (err error) {
	e.raw(`{"activeTargets":`)
	if err = reflectList(e, t.Active); err == nil {
		e.raw(`,"droppedTargets":`)
		err = reflectList(e, t.Dropped)
	}
	if err == nil {
		e.raw(`,"droppedTargetCounts":`)
		err = e.reflect(t.DroppedCounts)
	}
	e.raw(`}`)
	return err
}

// Target is a target that is being scraped. All fields except Node are those of Prometheus.
type Target struct {
	DiscoveredLabels   labels.Labels `json:"discoveredLabels"`
	Labels             labels.Labels `json:"labels"`
	ScrapePool         string        `json:"scrapePool"`
	ScrapeURL          string        `json:"scrapeUrl"`
	GlobalURL          string        `json:"globalUrl"`
	LastError          string        `json:"lastError"`
	LastScrape         time.Time     `json:"lastScrape"`
	LastScrapeDuration float64       `json:"lastScrapeDuration"` // in seconds
	Health             string        `json:"health"`             // up, down or unknown
	ScrapeInterval     string        `json:"scrapeInterval"`
	ScrapeTimeout      string        `json:"scrapeTimeout"`
	Node               string        `json:"node,omitempty"` // the cluster node that scrapes the target
}

// DroppedTarget is a target that relabeling dropped.
type DroppedTarget struct {
	DiscoveredLabels labels.Labels `json:"discoveredLabels"`
	ScrapePool       string        `json:"scrapePool"`
}

// TargetMetadataQuery selects the metadata of targets.
type TargetMetadataQuery struct {
	Matchers []*labels.Matcher // for the labels of the target
	Metric   string            // "" selects all metrics
	Limit    int               // no further target is added once the result has this many entries
}

// TargetMetadata is the metadata of one metric family of a target.
type TargetMetadata struct {
	Target labels.Labels `json:"target"`
	Metric string        `json:"metric,omitempty"`
	Type   string        `json:"type"`
	Help   string        `json:"help"`
	Unit   string        `json:"unit"`
}

// noScraper is the Scraper of a server without scrape jobs.
type noScraper struct{}

func (noScraper) Pools() []string { return nil }

func (noScraper) PoolConfig(pool string) (string, error) {
	return "", fmt.Errorf("scrape pool %q not found", pool)
}

func (s noScraper) RelabelRules(pool string) ([]*relabel.Config, error) {
	_, err := s.PoolConfig(pool)
	return nil, err
}

func (noScraper) Targets(context.Context, TargetQuery) (*Targets, error) {
	return &Targets{DroppedCounts: map[string]int{}}, nil
}

func (noScraper) TargetMetadata(context.Context, TargetMetadataQuery) ([]TargetMetadata, error) {
	return nil, nil
}

type scrapePoolList struct {
	Pools []string `json:"scrapePools"`
}

func (a *API) scrapePools(ctx context.Context, _ *form) (*answer, error) {
	pools, err := a.visiblePools(ctx)
	if err != nil {
		return nil, err
	}
	return reflected(scrapePoolList{nonNil(pools)}), nil
}

var errNoScrapePool = errors.New("no scrapePool parameter provided")

func badScrapePool(err error) error {
	return badData(fmt.Errorf("error retrieving scrape config: %w", err))
}

func (a *API) scrapePoolConfig(_ context.Context, f *form) (*answer, error) {
	name := f.Get("scrapePool")
	if name == "" {
		return nil, badData(errNoScrapePool)
	}
	text, err := a.opts.Scraper.PoolConfig(name)
	if err != nil {
		return nil, badScrapePool(err)
	}
	return reflected(configText{text}), nil
}

func (a *API) targets(ctx context.Context, f *form) (*answer, error) {
	state := strings.ToLower(f.Get("state"))
	all := state == "" || state == "any"
	q := TargetQuery{Pool: f.Get("scrapePool"), Active: all || state == "active", Dropped: all || state == "dropped"}
	out, err := a.scraper(ctx).Targets(ctx, q)
	if err != nil {
		return nil, err
	}
	if !q.Dropped {
		out.DroppedCounts = nil
	}
	ans := &answer{data: out.encode}
	for _, warning := range slices.Concat(out.Warnings, out.Duplicates) {
		ans.notes.Add(errors.New(warning))
	}
	return ans, nil
}

func (a *API) targetMetadata(ctx context.Context, f *form) (_ *answer, err error) {
	q := TargetMetadataQuery{Metric: f.Get("metric"), Limit: maxTargetMetadata + 1}
	if s := f.Get("limit"); s != "" {
		limit, err := strconv.Atoi(s)
		if err != nil {
			return nil, badData(errors.New("limit must be a number"))
		}
		if limit >= 0 {
			q.Limit = min(q.Limit, limit)
		}
	}
	if s := f.Get("match_target"); s != "" {
		if q.Matchers, err = a.q.Parser().ParseMetricSelector(s); err != nil {
			return nil, badParam(err, "match_target")
		}
	}
	list, err := a.scraper(ctx).TargetMetadata(ctx, q)
	if err != nil {
		return nil, err
	}
	if len(list) > maxTargetMetadata {
		return nil, errTooMuchMetadata()
	}
	return &answer{data: func(e *encoder) error { return reflectList(e, list) }}, nil
}

func errTooMuchMetadata() error {
	return &query.Error{Kind: query.Execution,
		Err: fmt.Errorf("the result has more than %d entries; narrow it with match_target, metric or limit", maxTargetMetadata)}
}

type relabelStepList struct {
	Steps []relabelStep `json:"steps"`
}

type relabelStep struct {
	Rule   *relabel.Config `json:"rule"`
	Output labels.Labels   `json:"output"`
	Keep   bool            `json:"keep"`
}

func (a *API) relabelSteps(_ context.Context, f *form) (*answer, error) {
	name, text := f.Get("scrapePool"), f.Get("labels")
	if name == "" {
		return nil, badData(errNoScrapePool)
	}
	if text == "" {
		return nil, badData(errors.New("no labels parameter provided"))
	}
	var input labels.Labels
	if err := json.Unmarshal([]byte(text), &input); err != nil {
		return nil, badData(fmt.Errorf("error parsing labels: %w", err))
	}
	rules, err := a.opts.Scraper.RelabelRules(name)
	if err != nil {
		return nil, badScrapePool(err)
	}
	steps, b := make([]relabelStep, len(rules)), labels.NewBuilder(input)
	for i, rule := range rules {
		steps[i].Rule = rule
		if (i == 0 || steps[i-1].Keep) && relabel.ProcessBuilder(b, rule) {
			steps[i].Output, steps[i].Keep = b.Labels(), true
		}
	}
	return reflected(relabelStepList{steps}), nil
}
