package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Alarms is a list of alarms: {"alarms":[{"node":1,"kind":"no_space"}]}.
type Alarms struct {
	Alarms []kv.Alarm `json:"alarms"`
	// Tenants has the alarms that are raised in tenants, for root if it has named none.
	Tenants []TenantAlarms `json:"tenants,omitempty"`
}

// TenantAlarms are the alarms of a tenant.
type TenantAlarms struct {
	Name   string     `json:"name"`
	Alarms []kv.Alarm `json:"alarms"`
}

// NewAlarms returns the JSON form of list.
func NewAlarms(list []kv.Alarm) Alarms {
	if list == nil {
		list = []kv.Alarm{}
	}
	return Alarms{Alarms: list}
}
