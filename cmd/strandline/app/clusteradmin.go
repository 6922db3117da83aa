package app

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/query"
)

// administer serves the endpoints under /api/v1/admin/cluster/. Any node accepts them.
func administer(ctx context.Context, n *cluster.Node, action string, param func(string) string) (any, error) {
	v, err := changeCluster(ctx, n, action, param)
	switch {
	case errors.Is(err, cluster.ErrRefused):
		return nil, &query.Error{Kind: query.Execution, Err: err}
	case err != nil:
		return nil, err
	case v == nil:
		v = struct{}{}
	}
	return v, nil
}

func changeCluster(ctx context.Context, n *cluster.Node, action string, param func(string) string) (any, error) {
	shard := func() (int, error) {
		i, err := strconv.Atoi(param("shard"))
		if err != nil {
			return 0, &query.Error{Kind: query.BadData, Err: fmt.Errorf("invalid parameter \"shard\": %q is not a shard number", param("shard"))}
		}
		return i, nil
	}
	switch action {
	case "plan":
		if param("to") != "" {
			return n.ProposeReplacement(ctx, param("node"), param("to"))
		}
		return n.Propose(ctx, param("node"), param("drained") == "true")
	case "rebalance":
		return n.Rebalance(ctx, param("plan"), "rebalance")
	case "drain":
		return n.DrainNode(ctx, param("node"), param("plan"))
	case "add":
		return n.AddNode(ctx, param("node"), param("plan"))
	case "replace":
		return n.ReplaceNode(ctx, param("node"), param("to"), param("plan"))
	case "remove":
		return nil, n.RemoveNode(ctx, param("node"), param("force") == "true")
	case "pause":
		return nil, n.SetPlan(ctx, cluster.PlanPaused)
	case "resume":
		return nil, n.SetPlan(ctx, cluster.PlanRunning)
	case "cancel":
		return nil, n.SetPlan(ctx, cluster.PlanCancelling)
	case "pause-healing", "resume-healing":
		return nil, n.PauseHealing(ctx, action == "pause-healing")
	case "recovery-plan":
		return n.PlanRecovery(ctx)
	case "recover":
		return n.RecoverQuorum(ctx, param("plan"))
	case "move":
		i, err := shard()
		if err != nil {
			return nil, err
		}
		return nil, n.MoveShard(ctx, i, param("from"), param("to"))
	default: // transfer-leader
		i, err := shard()
		if err != nil {
			return nil, err
		}
		return nil, n.TransferLeader(ctx, i, param("node"))
	}
}
