package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Nothing is scraped here: whoever asks for targets is told so in the form that clients expect.

type scrapePoolList struct {
	Pools []string `json:"scrapePools"`
}

func (a *API) scrapePools(context.Context, *form) (*answer, error) {
	return reflected(scrapePoolList{[]string{}}), nil
}

// scrapePool refuses each name of a pool.
func scrapePool(name string) error {
	return badData(fmt.Errorf("error retrieving scrape config: scrape pool %q not found", name))
}

var errNoScrapePool = errors.New("no scrapePool parameter provided")

func (a *API) scrapePoolConfig(_ context.Context, f *form) (*answer, error) {
	name := f.get("scrapePool")
	if name == "" {
		return nil, badData(errNoScrapePool)
	}
	return nil, scrapePool(name)
}

type targetList struct {
	Active  []struct{}     `json:"activeTargets"`
	Dropped []struct{}     `json:"droppedTargets"`
	Counts  map[string]int `json:"droppedTargetCounts"`
}

func (a *API) targets(_ context.Context, f *form) (*answer, error) {
	out := targetList{[]struct{}{}, []struct{}{}, nil}
	switch strings.ToLower(f.get("state")) {
	case "", "any", "dropped":
		out.Counts = map[string]int{}
	}
	return reflected(out), nil
}

func (a *API) targetMetadata(_ context.Context, f *form) (*answer, error) {
	if s := f.get("limit"); s != "" {
		if _, err := strconv.Atoi(s); err != nil {
			return nil, badData(errors.New("limit must be a number"))
		}
	}
	if s := f.get("match_target"); s != "" {
		if _, err := a.q.Parser().ParseMetricSelector(s); err != nil {
			return nil, badParam(err, "match_target")
		}
	}
	return reflected([]struct{}{}), nil
}

func (a *API) relabelSteps(_ context.Context, f *form) (*answer, error) {
	name, text := f.get("scrapePool"), f.get("labels")
	if name == "" {
		return nil, badData(errNoScrapePool)
	}
	if text == "" {
		return nil, badData(errors.New("no labels parameter provided"))
	}
	if err := json.Unmarshal([]byte(text), &labels.Labels{}); err != nil {
		return nil, badData(fmt.Errorf("error parsing labels: %w", err))
	}
	return nil, scrapePool(name)
}
