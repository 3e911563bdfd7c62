package load

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// fillClients send transactions of at most fillKeysMax keys, and about fillBytesMax bytes.
const (
	fillClients  = 16
	fillKeysMax  = 100
	fillBytesMax = 64 << 10
)

// Fill puts all keys once for each user. A transaction has keys from all over the key space.
func (c *Client) Fill(ctx context.Context) error {
	keys, sources := c.shape.Keys, newSources(c.shape, fillClients)
	each := min(max(fillBytesMax/(len(keys[0])+c.shape.ValueBytes), 1), fillKeysMax)
	txns := (len(keys) + each - 1) / each
	plan := loadgen.Plan{Clients: fillClients, Total: int64(txns * c.users)}
	revisions := make([]int64, fillClients)
	err := plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		request := Request{Kind: Fill}
		for i := int(call.Number) / c.users; i < len(keys); i += txns {
			request.Pairs = append(request.Pairs, Pair{keys[i], sources[call.Client].value()})
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		answer, err := c.call(ctx, int(call.Number), &request)
		revisions[call.Client] = answer.Revision
		return err
	})
	if err == nil {
		c.fills = append(c.fills, slices.Max(revisions))
	}
	return err
}
