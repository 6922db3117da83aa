package scraper

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestOnlyReportSeriesUseTheReserve(t *testing.T) {
	f := newTermFixture(t, nil)
	var reserved []string
	f.scraper.o.Appender = appendFunc(func(ctx context.Context, b *model.Batch) (res model.AppendResult, _ error) {
		reserve, _ := model.ReserveOf(ctx)
		for i, s := range b.Series {
			if reserve == (model.Reserve{Use: model.ReserveScrapeReports, Owner: "j"}) {
				reserved = append(reserved, fmt.Sprintf("%s %v", model.KeyValue(s.Key, "__name__"), b.V[s.From]))
			} else {
				res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: model.ErrSeriesLimit})
			}
		}
		return res, nil
	})
	down := newTarget("down")
	f.fail(down, errors.New("unreachable"))
	require.Equal(t, []string{"up 0", "scrape_duration_seconds 0", "scrape_samples_scraped 0",
		"scrape_samples_post_metric_relabeling 0", "scrape_series_added 0"}, reserved)
	require.NoError(t, f.term.storeError(down))

	for _, series := range []int{2, 900} { // the larger scrape is written in parts
		reserved = nil
		var lines []string
		for i := range series {
			lines = append(lines, fmt.Sprintf(`up{a="%04000d"} 7`, i))
		}
		target := newTarget(fmt.Sprint(series))
		f.scrapeFully(target, lines...)
		require.Len(t, reserved, 5)
		require.Equal(t, "up 1", reserved[0])
		require.ErrorContains(t, f.term.storeError(target), fmt.Sprint(series, " series were rejected"))
	}
}
