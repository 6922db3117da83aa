package scraper

import (
	"errors"
	"slices"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
)

// writeReportInReserve stores up and the other report series of a scrape if a series limit has rejected them, so that alerts
// on a new target can fire. w is the write of the scrape, and b its batch. It returns the remaining rejections.
//
// Later scrapes write these series without the reserve, so their charge expires. The reserve therefore bounds the series
// from the churn of targets, and the number of current targets bounds the rest.
func (t *term) writeReportInReserve(job string, w write, b *scrapepage.Batch, rejected []model.Rejection) []model.Rejection {
	isLimitedReport := func(r model.Rejection) bool { return b.IsReport(r.Series) && errors.Is(r.Err, model.ErrSeriesLimit) }
	var series []model.BatchSeries
	var positions []int // in b
	for _, r := range rejected {
		if isLimitedReport(r) {
			series = append(series, b.Series[r.Series])
			positions = append(positions, r.Series)
		}
	}
	if len(series) == 0 {
		return rejected
	}
	w.batch = &model.Batch{Series: series, T: b.T, V: b.V}
	w.reserve = &model.Reserve{Use: model.ReserveScrapeReports, Untrusted: t.scraper.config.Load().Added[job], Owner: job}
	res, err := t.write(w)
	if err != nil {
		return rejected // the next scrape tries again
	}
	for i := range res.Rejected {
		res.Rejected[i].Series = positions[res.Rejected[i].Series]
	}
	return append(res.Rejected, slices.DeleteFunc(rejected, isLimitedReport)...) // the target's error shows the first one
}
