"""Redacts secrets in everything that is shown or stored, such as the screen, logs, reports and form drafts.

``patterns`` recognizes a secret by its name, syntax or format. ``values`` finds it again where no pattern matches.
``objects`` applies both to a whole Docker object. Use ``redacted`` whenever there is such an object.
"""

from backends.util.redaction.objects import RedactionCache as RedactionCache
from backends.util.redaction.objects import masked as masked
from backends.util.redaction.objects import redacted as redacted
from backends.util.redaction.objects import redacted_map as redacted_map
from backends.util.redaction.objects import secrets_of as secrets_of
from backends.util.redaction.patterns import HIDDEN as HIDDEN
from backends.util.redaction.patterns import is_secret_name as is_secret_name
from backends.util.redaction.patterns import line_redactor as line_redactor
from backends.util.redaction.patterns import redacted_argument as redacted_argument
from backends.util.redaction.patterns import redacted_arguments as redacted_arguments
from backends.util.redaction.patterns import redacted_error as redacted_error
from backends.util.redaction.patterns import redacted_text as redacted_text
from backends.util.redaction.patterns import redacted_value as redacted_value
from backends.util.redaction.values import NO_SECRETS as NO_SECRETS
from backends.util.redaction.values import SecretValues as SecretValues
