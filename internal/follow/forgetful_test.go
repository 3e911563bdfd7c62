package follow

import (
	"context"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// earlyEtcd begins to obey an alarm only when that is new.
type earlyEtcd struct {
	Source
	lists, obeys bool
}

func (*earlyEtcd) MayForgetFence() bool { return true }

func (e *earlyEtcd) RaiseAlarm(context.Context, kv.Alarm) (bool, error) {
	e.lists, e.obeys = true, e.obeys || !e.lists
	return true, nil
}

func (e *earlyEtcd) ClearAlarm(context.Context, kv.Alarm) (bool, error) {
	e.lists, e.obeys = false, false
	return true, nil
}

func (e *earlyEtcd) Txn(context.Context, kv.TxnRequest) (resp kv.TxnResponse, err error) {
	if e.obeys {
		err = kv.ErrFenced
	}
	return resp, err
}

func TestForgottenFenceIsRenewed(t *testing.T) {
	source := &earlyEtcd{lists: true}
	for _, want := range []bool{false, true} {
		if got, err := obeysFence(t.Context(), source); got != want || err != nil {
			t.Errorf("obeys: %t, want %t: %v", got, want, err)
		}
		if err := renewFence(t.Context(), source, 1); err != nil {
			t.Fatal(err)
		}
	}
}
