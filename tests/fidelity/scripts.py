"""What the recorder types at a bash prompt. Each item is one step, after which the screens are compared."""

from __future__ import annotations

from tests.lab.seed_images import PASSWORD

#: A step that resizes the terminal instead of typing.
RESIZE = "(resize)"
#: Each script is recorded once per pair: the size at the start, and the other one that ``RESIZE`` switches to and from.
SIZES = (((80, 24), (120, 36)), ((200, 60), (97, 31)))

# As sent in application cursor mode; the line editors accept these too.
UP, DOWN, RIGHT, LEFT, HOME, END = (f"\x1bO{letter}" for letter in "ABCDHF")
PAGE_UP, PAGE_DOWN, DELETE, ESCAPE, BACKSPACE = "\x1b[5~", "\x1b[6~", "\x1b[3~", "\x1b", "\x7f"
F1, F2, F3, F4, F5, F6, F9, F10 = "\x1bOP", "\x1bOQ", "\x1bOR", "\x1bOS", "\x1b[15~", "\x1b[17~", "\x1b[20~", "\x1b[21~"


def ctrl(letter: str) -> str:
    return chr(ord(letter) & 0x1F)


def alt(key: str) -> str:
    return ESCAPE + key


_LONG = "echo " + " ".join(f"argument-{number}" for number in range(20))

SCRIPTS = {
    "bash": (
        *("ls -l\r", "ls /bin\r", "cat 注\t", "\r", "ls /bin/se\t", "\t", ctrl("u"), ctrl("l")),
        *(_LONG, ctrl("a"), alt("f") * 3, " inserted", alt("d"), DELETE * 7, ctrl("e"), ctrl("w") * 4, ctrl("y"), "\r"),
        *("echo " + "日本語のテキスト" * 14, LEFT * 50, "x", BACKSPACE * 3, "é🚀", ctrl("k"), "\r"),
        *(UP, UP, DOWN, ctrl("c"), ctrl("r") + "argu", "ment-7", RIGHT, RESIZE, " more", "\r"),
        *("grep -n limit orders.py | head -30\r", "grep --color=always -n 注文 stack.yml\r", "tail -40 app.log\r"),
        r"for n in {0..255}; do printf '\e[48;5;%dm%4d' $n $n; done; printf '\e[m\n'" "\r",
        r"for n in {0..250..5}; do printf '\e[38;2;%d;90;200m#' $n; done; printf '\e[m\n'" "\r",
        r"for n in 1 2 3 4 5 7 9; do printf '\e[%dmstyle %d\e[m ' $n $n; done; echo" "\r",
        r"for n in {1..100}; do printf '\r\e[Kcopying %d %%' $n; done; echo" "\r",
        r"printf '\e(0lqqqwqqqk\nx   x   x\nmqqqvqqqj\e(B\n'" "\r",
        *("\x1b[200~echo pasted\necho 'two lines'\x1b[201~", "\r", "if true\r", "then nosuch; fi\r"),
        *(RESIZE, "seq 100\r", "sleep 99\r", ctrl("z"), "jobs\r", "clear\r", "head -20 orders.py\r"),
    ),
    "vim": (
        *("vim orders.py\r", ctrl("f"), ctrl("d"), ctrl("e") * 3, ctrl("y"), "G", ctrl("b"), "gg", ":set number\r"),
        *(":set hlsearch\r/limit", "\r", "5n", "/注文\r", "zz", "A  # 追加 added", "\rprint('new line')", ESCAPE),
        *("3dd", "u", "Vjjj", ">", ctrl("v") + "4j9l", ESCAPE, "yyP", ":%s/order/purchase/g\r"),
        *(":vsplit stack.yml\r", ctrl("f"), RESIZE, ctrl("e") * 5, ctrl("w") + "l", ":split\r", ctrl("d")),
        *(":set cursorline nowrap\r", "$", ":colorscheme desert\r", "12j", "ohand" + ctrl("n"), ctrl("n"), ESCAPE),
        *(":only!\r", "40G", ":set termguicolors\r", ctrl("f"), RESIZE, ":colorscheme morning\r", ctrl("u"), "zf5j"),
        *(":set list wrap\r", ":ls\r", "\r", ":nosuch\r", ctrl("z"), "fg\r", ":qa!\r", "ls\r"),
    ),
    "nano": (
        *("nano orders.py\r", PAGE_DOWN, DOWN * 12, DOWN * 50, PAGE_UP, UP * 30, alt("/"), alt("\\")),
        *(
            ctrl("w") + "approved it",
            "\r",
            alt("w"),
            END,
            "  # 追加のコメント",
            "\r",
            "\tprint('größe')",
            BACKSPACE * 4,
        ),
        *(ctrl("k"), DOWN * 3 + ctrl("u"), alt("u"), alt("a") + DOWN * 4, alt("6"), alt("n"), RESIZE, alt("s")),
        *(PAGE_DOWN, ctrl("\\") + "limit\r", "maximum\r", "y", "a", ctrl("g"), PAGE_DOWN, ctrl("x"), ctrl("c")),
        *(ctrl("r"), ctrl("t"), DOWN + RIGHT, ctrl("c"), "stack.yml\r", RESIZE, alt("p"), ctrl("_") + "150\r"),
        *(ctrl("o"), "\r", ctrl("x"), "nano stack.yml\r", PAGE_DOWN, "changed", ctrl("x"), "n", "ls\r"),
    ),
    "less": (
        *("less -R app.log\r", " ", "j", "5j", "k", "d", "u", "b", "G", "10k", "g", "/ERROR", "\r", "n", "3n", "N"),
        *(
            "/注文\r",
            "n",
            RESIZE,
            " ",
            "-N\r",
            "\r",
            "-S\r",
            "\r",
            RIGHT,
            RIGHT,
            LEFT,
            "&WARN\r",
            " ",
            "&\r",
            "50p",
            "=",
        ),
        *("h", " ", "q", RESIZE, "/nosuch\r", "\r", "q", "less app.log\r", "y", " ", "q"),
        *("less -X orders.py\r", " ", "3k", "q", "ls\r"),
    ),
    "htop": (
        *("for n in {100..170}; do sleep $n & done; clear\r", "htop -d 600\r", DOWN, DOWN * 5, PAGE_DOWN, END, UP * 30),
        *(HOME, F5, RIGHT * 3, LEFT * 3, F5, "M", "I", F6, DOWN * 2, "\r", F3 + "maria", "\r", F4 + "sleep 11", "\r"),
        *(F4 + ESCAPE, RESIZE, " ", " ", "H", F9, DOWN * 3, ESCAPE, F1, "q", F2, DOWN, DOWN, DOWN * 2),
        *(RIGHT + DOWN * 3 + " ", F10, RESIZE, PAGE_DOWN, "u", ESCAPE, "q", "ls\r"),
    ),
    "mysql": (
        *("mysql -p --default-character-set=utf8mb4\r", f"{PASSWORD}\r", "source shop.sql\r", "SHOW DATABASES;\r"),
        *("USE shop\r", "DESCRIBE orders;\r", "SELECT * FROM orders LIMIT 12;\r", "SELECT * FROM orders LIMIT 90;\r"),
        *("SELECT id, title\r", "FROM orders\r", "WHERE total > 480;\r", UP, ctrl("a"), alt("f"), " total,", "\r"),
        *("SELECT * FROM orders WHERE id < 4\\G\r", "SELEKT 1;\r", "SELECT * FROM ord\t", ctrl("u"), ctrl("l")),
        "SELECT title, COUNT(*), " + ", ".join(f"ROUND(AVG(total), {n}) AS average{n}" for n in range(7)),
        *(" FROM orders GROUP BY title;", LEFT * 120, BACKSPACE * 2, ctrl("e"), ctrl("u"), RESIZE),
        *("INSERT INTO orders VALUES (999, '新しい注文', 1, 'größe');", LEFT * 17, "です", "\r"),
        *("SELECT title, SUM(total) FROM orders GROUP BY title;\r", "SHOW CREATE TABLE orders;\r"),
        *(
            "EXPLAIN SELECT * FROM orders a JOIN orders b USING (id);\r",
            "pager less -S\r",
            "SELECT *, note, note, note FROM orders;\r",
        ),
        *(" ", RIGHT, "q", "nopager\r", RESIZE, "help\r", "exit\r"),
    ),
}
