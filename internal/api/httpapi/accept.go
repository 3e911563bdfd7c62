package httpapi

import (
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// wantsNDJSON reports whether the client names NDJSON in Accept, with at least the
// quality of otherwise, the default type.
func wantsNDJSON(header http.Header, otherwise string) bool {
	lines := header["Accept"]
	if lines == nil {
		return false
	}
	streamed, named := accepted(lines, kvjson.NDJSONType)
	other, _ := accepted(lines, otherwise)
	return named && streamed > 0 && streamed >= other
}

// accepted returns the client's quality for a media type, from 0 to 1, by the most
// specific range of its Accept header (RFC 9110, 12.5.1), and whether that range names
// the type.
func accepted(lines []string, mediaType string) (quality float64, named bool) {
	family, _, _ := strings.Cut(mediaType, "/")
	specificity := 0
	for item := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		of, params, err := mime.ParseMediaType(item)
		if err != nil {
			continue
		}
		rank := map[string]int{"*/*": 1, family + "/*": 2, mediaType: 3}[of]
		if rank <= specificity {
			continue
		}
		specificity, quality = rank, 1
		if q, err := strconv.ParseFloat(params["q"], 64); err == nil {
			quality = q
		}
	}
	return quality, specificity == 3
}
