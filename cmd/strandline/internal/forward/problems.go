package forward

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// reportedLag is the lag from which a destination is a problem.
	reportedLag = time.Minute
	// reportedRejection is how long a rejection is a problem.
	reportedRejection = 10 * time.Minute
	// reportedGap is how long expired, rejected or abandoned samples are a problem. It lasts until the morning after an outage.
	reportedGap = 24 * time.Hour
)

var destinationIncomplete = condition.Declare(condition.Spec{
	Name:     "StrandlineRemoteWriteIncomplete",
	Severity: condition.Warning,
	Scope:    condition.PerPair,
	Summary:  "A remote write destination lacks samples that will not be sent automatically.",
	Remedy:   "The notifications in the web UI show the destination and the period. Run `strandline resend` if the samples still exist. The alert resolves after 24 hours at the latest.",
})

// ownMetricsProblem is reported because two servers that listen on the same address have the same labels.
const ownMetricsProblem = `this server's own metrics are forwarded to another Strandline server as job="strandline", where they mix with its own ` +
	"and disturb its alerts; change their job with write_relabel_configs, or see `strandline manual standby`"

// lagStatus summarizes the records of a destination.
type lagStatus struct {
	since int64 // the minimum of cursor.Since
	start int64 // the maximum of record.Start
	gaps  []model.TimeRange
	status

	withheld   []model.TimeRange
	withheldAt int64
}

func (l *lagStatus) add(r record) {
	if r.Since < l.since {
		l.since = r.Since
		l.Error = cmp.Or(r.Error, l.Error)
	}
	l.Error = cmp.Or(l.Error, r.Error)
	l.start = max(l.start, r.Start)
	l.withheld = joinRanges(append(l.withheld, r.Withheld...))
	l.withheldAt = max(l.withheldAt, r.WithheldAt)
	if r.Rejected > l.Rejected {
		l.Rejected = r.Rejected
		l.Rejection = r.Rejection
	}
	if r.Expired > l.Expired {
		l.Expired = r.Expired
		l.Expiry = r.Expiry
	}
}

// lossCondition returns the condition for samples that a destination lacks.
func lossCondition(destination string, wereRejected bool) *condition.Condition {
	switch {
	case destination == PeerName:
		return condition.StandbyIncomplete
	case wereRejected:
		return condition.RemoteWriteRejected
	}
	return destinationIncomplete
}

// isTooLate reports whether Prometheus, Mimir or Thanos has rejected samples because it already has newer ones.
func isTooLate(reason string) bool {
	reason = strings.ReplaceAll(reason, "-", " ")
	return strings.Contains(reason, "out of order") || strings.Contains(reason, "out of bounds") || strings.Contains(reason, "too old")
}

// withheldSources lists the possible origins of withheld samples.
func withheldSources(role Role) string {
	if role.Peer == "" {
		return "an import or a rule backfill"
	}
	return "an import, a rule backfill or the backlog of the former primary, which forwards that backlog itself"
}

// Problems returns the problems of all destinations, including those that other nodes have recorded.
func (f *Forwarder) Problems() (problems []condition.Problem) {
	now := f.o.Node.Now()
	for _, d := range *f.destinations.Load() {
		if d.mixesOwnMetrics && readDownstream(f.o.Store, d.prefix) != "" {
			problems = append(problems, condition.RemoteWriteMixesMetrics.Problem(fmt.Sprintf("Remote write to %s: %s.", d.Name, ownMetricsProblem), f.o.created))
		}
		l := d.lag.Load()
		if l == nil {
			continue
		}
		if since := time.UnixMilli(l.since); now.Sub(since) >= reportedLag {
			text := fmt.Sprintf("Remote write to %s is behind by %v.", d.Name, now.Sub(since).Round(time.Second))
			if l.Error != "" {
				text += fmt.Sprintf(" The last error was: %s.", l.Error)
			}
			problems = append(problems, condition.RemoteWriteBehind.Problem(text, since))
		}
		if at := time.UnixMilli(l.Rejected); now.Sub(at) < reportedRejection && !d.isPeer() { // Package standby reports the gaps until they are filled.
			text := fmt.Sprintf("Remote write to %s has rejected samples: %s.", d.Name, l.Rejection)
			problems = append(problems, condition.RemoteWriteRejected.Problem(text, at))
		}
		if at := time.UnixMilli(max(l.Rejected, l.start)); len(l.gaps) > 0 && now.Sub(at) < reportedGap && !d.isPeer() { // Package standby reports those.
			text := fmt.Sprintf("Remote write to %s may lack samples between %s, which were rejected, or abandoned by a restore or a renamed destination. "+
				"To send them, run `strandline resend %[1]s`.", d.Name, model.Span(l.gaps[0].MinT, l.gaps[len(l.gaps)-1].MaxT))
			if isTooLate(l.Rejection) {
				text += " Before that, give the receiver an out-of-order time window that covers them, such as out_of_order_time_window in Prometheus."
			}
			problems = append(problems, lossCondition(d.Name, l.Rejected >= l.start).Problem(text, at))
		}
		if len(l.withheld) > 0 {
			text := fmt.Sprintf("Remote write to %s has withheld samples between %s, because that period has %s. "+
				"This normally needs no action, but late samples of other senders in that period are withheld too. "+
				"Do not send the period to the source of the import, which could count it twice. To send all of it to another receiver, "+
				"add the header `%s: \"true\"` to the destination, reload, and run `strandline resend %[1]s`.",
				d.Name, model.Span(l.withheld[0].MinT, l.withheld[len(l.withheld)-1].MaxT), withheldSources(f.o.Role()), headerSendImports)
			problems = append(problems, condition.RemoteWriteWithheld.Problem(text, time.UnixMilli(l.withheldAt)))
		}
		if at := time.UnixMilli(l.Expired); now.Sub(at) < reportedGap {
			text := fmt.Sprintf("Remote write to %s has a gap, because retention or downsampling removed samples before they were sent, most recently between %s.", d.Name, l.Expiry)
			problems = append(problems, lossCondition(d.Name, false).Problem(text, at))
		}
	}
	return problems
}
