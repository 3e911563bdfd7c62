package recovery

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// file is the checksummed envelope of a report or plan. A version that does not know all
// fields of the content computes another checksum, and so refuses the file.
type file[T Report | Plan] struct {
	Kind    string `json:"miruvor_recover"`
	Sum     string `json:"sum"`
	Content *T     `json:"content"`
}

// Encode returns the report as a file.
func (r *Report) Encode() []byte { return marshal(file[Report]{"report", sum(r), r}) }

// Encode returns the plan as a file.
func (p *Plan) Encode() []byte { return marshal(file[Plan]{"plan", sum(p), p}) }

// DecodeReport reads what Report.Encode wrote. Its errors are kv.ErrInvalid.
func DecodeReport(data []byte) (*Report, error) { return decode[Report]("report", data) }

// DecodePlan reads what Plan.Encode wrote. Its errors are kv.ErrInvalid.
func DecodePlan(data []byte) (*Plan, error) { return decode[Plan]("plan", data) }

func decode[T Report | Plan](kind string, data []byte) (*T, error) {
	var f file[T]
	if err := json.Unmarshal(data, &f); err != nil || f.Kind != kind || f.Content == nil {
		return nil, kv.Invalid("it is not a whole %s, as miruvor recover %[1]s writes it", kind)
	}
	if f.Sum != sum(f.Content) {
		return nil, kv.Invalid("the %s fails its checksum: it was changed, or another version of "+
			"Miruvor wrote it", kind)
	}
	return f.Content, nil
}

func sum(v any) string {
	hash := sha256.Sum256(marshal(v))
	return hex.EncodeToString(hash[:8])
}

func marshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("recovery: reports and plans always encode: %v", err))
	}
	return append(data, '\n')
}
