package migrate

import (
	"context"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// checkLabelChoice returns an error if --external-labels would split series, because the destination has a target of
// the source only in the other form. With --restart, it prints a warning instead.
func (c copier) checkLabelChoice(ctx context.Context, external map[string]string, destination *client.Client, errOut io.Writer) error {
	if len(external) == 0 {
		return nil
	}
	const targets = `last_over_time(up{job!="strandline"}[1h])` // another server's own metrics can have the same labels
	here, err := c.Source.Instant(ctx, targets, time.Now())
	var there []client.Series
	if err == nil {
		there, err = destination.Instant(ctx, targets, time.Now())
	}
	if err != nil {
		fmt.Fprintln(errOut, "note: cannot check whether --external-labels matches the series at the destination:", err)
		return nil
	}
	existing := byName(there, c.IgnoreLabels)
	for _, s := range here {
		labeled := maps.Clone(external)
		maps.Copy(labeled, s.Metric)
		chosen := client.SeriesName(labeled)
		other := client.SeriesName(s.Metric)
		remedy := "drop"
		if c.ExternalLabels == "drop" {
			chosen, other = other, chosen
			remedy = "keep"
		}
		if existing[chosen] != nil || existing[other] == nil {
			continue
		}
		split := fmt.Sprintf("--external-labels %s would split series: the destination has %s, but would receive %s", c.ExternalLabels, other, chosen)
		if c.Restart {
			fmt.Fprintf(errOut, "warning: %s; continuing because of --restart\n", split)
			return nil
		}
		return fmt.Errorf("%s; specify --external-labels %s, or --restart if they are different targets", split, remedy)
	}
	return nil
}
