package manifest

import "encoding/json"

type object = map[string]any

// Schema returns the JSON Schema of the file, for editors. It checks keys and types, and leaves values to
// "rubato apply".
func Schema() ([]byte, error) {
	function, schedule := entrySchema(functionKeys()), entrySchema(scheduleKeys)
	function["oneOf"] = []object{
		{"required": []string{Path}}, {"required": []string{"image"}}, {"required": []string{"example"}},
	}
	schedule["required"] = []string{"cron", "function"}
	source := entrySchema(sourceKeys)
	source["required"] = []string{"broker", "function"}
	source["oneOf"] = []object{{"required": []string{"topics"}}, {"required": []string{"topic"}}}
	entries := func(description string, entry object) object {
		return object{"description": description, "type": []string{"object", "null"}, "additionalProperties": entry}
	}
	b, err := json.MarshalIndent(object{
		"$schema":  "http://json-schema.org/draft-07/schema#",
		"title":    "Rubato application",
		"type":     "object",
		"required": []string{"app"},
		"properties": object{
			"app": object{"description": "name of the application, which owns what it applies", "type": "string"},
			variablesKey: object{
				"description":          "defaults by name, for ${NAME} in values; a name without a value is required",
				"type":                 []string{"object", "null"},
				"propertyNames":        object{"pattern": "^" + variableName + "$"},
				"additionalProperties": object{"type": []string{"string", "number", "boolean", "null"}},
			},
			"functions": entries(`functions by name; their keys are the flags of "rubato deploy"`, function),
			"rollout":   entrySchema(rolloutKeys),
			"schedules": entries("schedules by name", schedule),
			"sources":   entries(`sources by name; their keys are the flags of "rubato source add"`, source),
		},
		"patternProperties":    object{"^x-": object{"description": "ignored; a place for YAML anchors"}},
		"additionalProperties": false,
	}, "", "  ")
	return append(b, '\n'), err
}

// orVariable allows a type, and text that has a variable.
func orVariable(s object, kind string) {
	s["type"], s["pattern"] = []string{kind, "string"}, `\$\{`+variableName+`\}`
}

func entrySchema(keys []key) object {
	properties := object{}
	for _, k := range keys {
		s := object{"description": k.description}
		switch k.kind {
		case kindText:
			s["type"] = "string"
		case kindBool:
			orVariable(s, "boolean")
		case kindInt:
			orVariable(s, "integer")
		case "float64":
			orVariable(s, "number")
		case kindList:
			s["type"], s["items"] = []string{"string", "array", "null"}, object{"type": "string"}
		case kindPairs:
			s["type"], s["items"] = []string{"object", "string", "array", "null"}, object{"type": "string"}
			s["additionalProperties"] = object{"type": []string{"string", "number", "boolean"}}
		case kindJSON:
			s["type"] = []string{"string", "object", "array", "number", "boolean"}
		default: // a number that can have a unit, such as 256 and 1GB, or 0 and 30s
			s["type"] = []string{"string", "integer"}
		}
		properties[k.name] = s
	}
	return object{"type": "object", "properties": properties, "additionalProperties": false}
}
