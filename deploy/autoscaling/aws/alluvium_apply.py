"""An AWS Lambda function that creates the initial tables of a cluster, like `alluvium apply`.

It uses the settings of alluvium_autoscaling, plus ALLUVIUM_DOCUMENTS, a JSON array of schemas and
table configs.
"""

import json
import os

from alluvium_autoscaling import Cluster


def handler(event, context):
    """The entry point of the function. It is idempotent."""
    documents = [{"source": f"document {i}", "document": d} for i, d in enumerate(json.loads(os.environ["ALLUVIUM_DOCUMENTS"]), 1)]
    return Cluster.from_environment().call("POST", "/v1/apply", {"documents": documents})
