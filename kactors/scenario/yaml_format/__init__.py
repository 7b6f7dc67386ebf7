"""Scenarios in YAML: the reader, the writer and the JSON Schema.

All three come from one description, a tree of *forms*, which `vocabulary` derives from the classes
that `kactors.scenario` exports. A new fault, step or condition therefore needs no code here.
"""

from kactors.scenario.yaml_format.files import is_scenario_file as is_scenario_file
from kactors.scenario.yaml_format.files import json_schema as json_schema
from kactors.scenario.yaml_format.files import scenarios_to_yaml as scenarios_to_yaml
from kactors.scenario.yaml_format.values import NoYamlForm as NoYamlForm
