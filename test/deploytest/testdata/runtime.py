"""A fake Lambda runtime, with a boto3 stub that forwards calls to the test.

Usage: runtime.py HANDLER EVENT
"""

import importlib
import json
import os
import sys
import types
import urllib.request


class Client:
    def __init__(self, service):
        self.service = service

    def __getattr__(self, name):
        url = f"{os.environ['CLOUD']}/{self.service}:{name.title().replace('_', '')}"
        return lambda **args: json.load(urllib.request.urlopen(url, json.dumps(args).encode()))


sys.modules["boto3"] = types.SimpleNamespace(client=Client)
module, function = sys.argv[1].split(".")
context = types.SimpleNamespace(get_remaining_time_in_millis=lambda: 900_000)
getattr(importlib.import_module(module), function)(json.loads(sys.argv[2]), context)
