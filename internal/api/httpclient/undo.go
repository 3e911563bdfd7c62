package httpclient

import (
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const undoWritesPath = "/v1/undo/writes"

// UndoWrites returns the revisions that undos have written lately.
func (c *Client) UndoWrites(ctx context.Context) ([]kvjson.UndoWrite, error) {
	var j kvjson.UndoWrites
	err := c.exchange(ctx, http.MethodGet, undoWritesPath, nil, &j)
	return j.Writes, err
}

// AddUndoWrites tells the cluster what an undo in this process has written.
func (c *Client) AddUndoWrites(ctx context.Context, list []kvjson.UndoWrite) error {
	return c.exchange(ctx, http.MethodPost, undoWritesPath, kvjson.UndoWrites{Writes: list}, nil)
}
