"""Redacts secrets in everything that is shown or stored, such as the screen, logs, reports and form drafts.

``patterns`` recognizes a secret by its name, syntax or format. ``values`` finds it again where no pattern matches.
``objects`` applies both to a whole Docker object. Use ``redacted`` whenever there is such an object.
"""

from backends.redaction.objects import RedactionCache as RedactionCache
from backends.redaction.objects import masked as masked
from backends.redaction.objects import redacted as redacted
from backends.redaction.objects import redacted_map as redacted_map
from backends.redaction.objects import secrets_of as secrets_of
from backends.redaction.patterns import HIDDEN as HIDDEN
from backends.redaction.patterns import is_secret_name as is_secret_name
from backends.redaction.patterns import redacted_argument as redacted_argument
from backends.redaction.patterns import redacted_arguments as redacted_arguments
from backends.redaction.patterns import redacted_text as redacted_text
from backends.redaction.patterns import redacted_value as redacted_value
from backends.redaction.values import NO_SECRETS as NO_SECRETS
from backends.redaction.values import SecretValues as SecretValues
