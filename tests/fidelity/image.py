"""The image to record in: the lab's database image plus vim, less, htop and some files to work on."""

from __future__ import annotations

from pathlib import Path

from tests.lab import seed_images
from tests.lab.images import Image, Layer, cached, libraries, which

TAG = "lab/fidelity:1"
_PROGRAMS = ("vim", "less", "htop", "ls", "grep")
_VIM_RUNTIME = (
    *("defaults.vim", "filetype.vim", "scripts.vim", "ftplugin.vim", "indent.vim", "autoload/dist/*.vim"),
    *("colors/desert.vim", "colors/morning.vim", "colors/lists/default.vim", "plugin/matchparen.vim"),
    *(f"syntax/{name}.vim" for name in ("syntax", "synload", "syncolor", "nosyntax", "python", "yaml")),
)
_WORDS = (
    "checkout",
    "café",
    "注文を確認",
    "größe",
    "주문 완료",
    "доставка",
    "shipped 🚀",
    "re\u0301sume\u0301",
    "订单已发货",
)
_BASHRC = r"""
PS1='\[\e]0;\w\a\e[1;32m\]\u@box\[\e[0m\]:\[\e[1;34m\]\w\[\e[0m\]\$ '
alias ls='/usr/local/bin/ls --color=auto' grep='grep --color=auto'
export PAGER=less
"""
_FUNCTION = '''
@retry(times={n})
def handle_{n}(order: dict, limit: int = {n}00) -> str:
\t"""Handles an order: {word}."""
\tif order["total"] > limit and not order.get("approved"):  # TODO: ask {word}
\t\traise ValueError(f"order {{order['id']}} is over the limit of {{limit}}, and nobody has approved it: {word}\\n")
\treturn ", ".join(item.name for item in order["items"][:{n}])
'''
_SERVICE = """\
  shop{n}:  # {word}
    image: "shop/web:1.{n}"
    ports: [80{n:02}, 443]
    deploy:
      replicas: {n}
      labels: {{title: "{word}", public: true}}
"""
_LEVELS = ("\x1b[32mINFO\x1b[0m", "\x1b[1;33mWARN\x1b[0m", "\x1b[2mDEBUG\x1b[0m", "\x1b[97;41mERROR\x1b[0m")


def archive() -> Path:
    """The archive for ``docker load``. Raises ``FileNotFoundError`` if a program is not installed."""
    return cached("fidelity", [Path(__file__), seed_images.archive(), *map(Path, map(which, _PROGRAMS))], _images)


def _images() -> list[Image]:
    base = next(image for image in seed_images.images() if image.tag == seed_images.MYSQL)
    layer = Layer(files={f"root/{name}": (0o644, text.encode()) for name, text in _files().items()})
    for program in _PROGRAMS:
        layer.copy(which(program), f"usr/local/bin/{program}")
        for library in libraries(which(program)):
            layer.copy(library)
    shared = Path("/usr/share")
    for pattern in (*(f"vim/vim[0-9]*/{name}" for name in _VIM_RUNTIME), "nano/*.nanorc"):
        for path in shared.glob(pattern):
            layer.copy(path)
    config = {"Cmd": base.config["Cmd"], "WorkingDir": "/root"}
    return [Image(TAG, [*base.layers, layer], config, base.environment)]


def _files() -> dict[str, str]:
    words = [(n, _WORDS[n % len(_WORDS)]) for n in range(1, 401)]
    rows = ", ".join(
        f"({n}, '{word}', {n * 37 % 500}.5, IF({n} % 4, REPEAT('note ', {n % 9}), NULL))" for n, word in words
    )
    return {
        ".bashrc": _BASHRC,
        ".nanorc": 'include "/usr/share/nano/*.nanorc"\n',
        "orders.py": "import json\n" + "".join(_FUNCTION.format(n=n, word=word) for n, word in words[:40]),
        "stack.yml": "services:\n" + "".join(_SERVICE.format(n=n, word=word) for n, word in words[:40]),
        "app.log": "".join(
            f"12:{n // 60:02}:{n % 60:02} {_LEVELS[n % 7 % 4]}\t\x1b[38;5;{n % 256}m/orders/{n}\x1b[m "
            f"{f'{word} ' * (n % 13)}\x1b[4m{n * 7 % 90} ms\x1b[24m\n"
            for n, word in words
        ),
        "shop.sql": "CREATE DATABASE shop CHARACTER SET utf8mb4; USE shop;\n"
        "CREATE TABLE orders (id INT PRIMARY KEY, title VARCHAR(40), total DECIMAL(8, 2), note TEXT);\n"
        f"INSERT INTO orders VALUES {rows};\n",
        "注文.txt": "\n".join(_WORDS) + "\n",
    }
