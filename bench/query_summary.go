package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/bench/peers"
)

// querySummary collects the results of all sets of the query benchmark.
type querySummary struct {
	rows      []*summaryRow
	compared  int      // responses that were compared with those of the baseline
	different []string // names of the requests whose responses differed
}

// summaryRow has the costs of the first server relative to another one, for one kind of request.
type summaryRow struct {
	kind, server        string
	requests            int
	logWall, logCPU     float64 // sums of logarithms, for the geometric means
	worstWall, worstCPU float64
	worstRequest        string // by CPU time
}

// add records the latency and the CPU time of a request, each relative to that of the named server.
func (s *querySummary) add(kind, request, server string, wall, cpu float64) {
	i := slices.IndexFunc(s.rows, func(r *summaryRow) bool { return r.kind == kind && r.server == server })
	if i < 0 {
		i = len(s.rows)
		s.rows = append(s.rows, &summaryRow{kind: kind, server: server})
	}

	row := s.rows[i]
	row.requests++
	row.logWall += math.Log(wall)
	row.logCPU += math.Log(cpu)
	row.worstWall = max(row.worstWall, wall)
	if cpu > row.worstCPU {
		row.worstCPU = cpu
		row.worstRequest = request
	}
}

// checkResponse records whether the first server and the baseline, if there is one, return the same bytes.
func (s *querySummary) checkResponse(ctx context.Context, client *http.Client, servers []*peers.Process, r *apiRequest) error {
	first, baseline := servers[0], servers[len(servers)-1]
	if first.Name != strandlineName || baseline.Name != baselineName {
		return nil
	}

	var got, want bytes.Buffer
	if err := r.send(ctx, client, first, 0, &got, true); err != nil {
		return err
	}
	if err := r.send(ctx, client, baseline, 0, &want, true); err != nil {
		return err
	}

	s.compared++
	if !bytes.Equal(got.Bytes(), want.Bytes()) {
		s.different = append(s.different, r.name)
	}
	return nil
}

// report writes the ratios. It returns an error if a response differed from that of the baseline.
func (s *querySummary) report(out *report, first string) error {
	if len(s.rows) == 0 {
		return nil
	}

	out.printf("\n## Summary\n\nThe range queries are those of the dashboards and of the long windows.\n")
	out.table("Requests", "Number", first+" relative to", "Latency", "CPU time", "Worst latency", "Worst CPU time", "Request with the worst CPU time")
	for _, r := range s.rows {
		n := float64(r.requests)
		out.printf("| %s | %d | %s | %.2f | %.2f | %.2f | %.2f | %s |\n",
			r.kind, r.requests, r.server, math.Exp(r.logWall/n), math.Exp(r.logCPU/n), r.worstWall, r.worstCPU, r.worstRequest)
	}

	if len(s.different) > 0 {
		return fmt.Errorf("%d of %d responses differ from those of the baseline: %s", len(s.different), s.compared, strings.Join(s.different, "; "))
	}
	if s.compared > 0 {
		out.printf("\nAll %d responses equal those of the baseline, byte for byte.\n", s.compared)
	}
	return nil
}
