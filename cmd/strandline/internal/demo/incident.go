package demo

import "time"

// A batch job locks more and more rows of the orders table, until an incident begins: the database connections fill
// up, and checkouts become slow and fail. The dashboard and the alerts show only these symptoms.
const (
	// firstIncident is the time from the start of the demo to its first incident.
	firstIncident  = time.Minute
	incidentPeriod = 15 * time.Minute
	// incidentLength covers the five minutes after the start of an alert that the web UI searches for changes.
	incidentLength = 6 * time.Minute
	// jobLead is the time from the start of a batch job to its incident.
	jobLead = 5 * time.Minute
	// symptomRamp is the time in which the symptoms reach their full severity.
	symptomRamp = 20 * time.Second
	// pastIncidentPeriod spaces the incidents in the history, which give the SLO something to report.
	pastIncidentPeriod = 53 * time.Hour
)

// batchJobs returns the jobs that take turns in causing an incident. The search for changes regards an event as usual if
// the same series had it in the preceding 45 minutes, so each job must run less often than that.
func batchJobs() []string {
	return []string{"sales-report", "price-import", "order-archive", "stock-sync"}
}

// incident is the state of the schedule at one time.
type incident struct {
	job int // index in batchJobs
	// locks is the extent of the job's locks, and severity that of the symptoms. Both are from 0 to 1.
	locks, severity float64
}

// incidentAt returns the state at a time relative to the start of the demo, which is negative in the history.
func incidentAt(elapsed time.Duration) incident {
	sinceFirstJob := elapsed - firstIncident + jobLead
	job := int(sinceFirstJob/incidentPeriod) % len(batchJobs())
	age := sinceFirstJob % incidentPeriod
	if sinceFirstJob < 0 {
		job = 0
		age = pastIncidentPeriod + sinceFirstJob%pastIncidentPeriod
	}
	if age >= jobLead+incidentLength {
		return incident{}
	}

	return incident{job: job, locks: progress(age, jobLead), severity: progress(age-jobLead, symptomRamp)}
}

// progress returns elapsed as a fraction of total, from 0 to 1.
func progress(elapsed, total time.Duration) float64 {
	return max(0, min(float64(elapsed)/float64(total), 1))
}
