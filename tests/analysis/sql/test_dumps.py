# ruff: noqa: E501
"""Schemas as databases and migration tools write them."""

import re
from pathlib import Path
from random import Random

import pytest

from bloomish.analysis.sql.verdicts import check_sql
from bloomish.cli.main import run
from bloomish.ir.errors import ProgramError
from bloomish.readers.sql import read_sql
from tests.analysis.sql.projects import judged, worst, write

POSTGRES = r"""--
-- PostgreSQL database dump
--
\restrict k3y
SET client_encoding = 'UTF8';
SELECT pg_catalog.set_config('search_path', '', false);
CREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA public;
COMMENT ON EXTENSION citext IS 'it''s; text';
CREATE TYPE public.mood AS ENUM ('a', 'b');
CREATE DOMAIN public.year AS integer CONSTRAINT c CHECK ((VALUE >= 1901));
CREATE FUNCTION public.f(integer) RETURNS trigger LANGUAGE plpgsql AS $_$ BEGIN DELETE FROM x; RETURN '{{'; END $_$;
CREATE FUNCTION public.g(a integer) RETURNS integer LANGUAGE sql BEGIN ATOMIC SELECT 1; SELECT CASE WHEN a > 1 THEN 1 END; END;
CREATE AGGREGATE public.agg(text) (SFUNC = public.f, STYPE = text);
CREATE TABLE public.film (
    id integer DEFAULT nextval('public.s'::regclass) NOT NULL, score numeric(4,2), key text,
    tags text[] DEFAULT '{{a},{b}}'::text[], mood public.mood COLLATE pg_catalog."C", CONSTRAINT c CHECK ((score > (0)::numeric))
) WITH (fillfactor='70');
ALTER TABLE public.film OWNER TO postgres;
CREATE TABLE public.short (minutes integer) INHERITS (public.film);
CREATE SEQUENCE public.s AS integer START WITH 1 INCREMENT BY 1 NO MINVALUE CACHE 1;
ALTER TABLE public.film ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME public.s2 START WITH 1);
CREATE VIEW public.every WITH (security_barrier='true') AS
 SELECT film.id, film.key AS function FROM public.film WHERE ((film.key ~~ 'a%'::text) AND (film.key = ANY (ARRAY['a'::text, 'b'::text])))
  WITH CASCADED CHECK OPTION;
CREATE MATERIALIZED VIEW public.best AS SELECT id, tags FROM ONLY public.film ORDER BY score DESC, id LIMIT 3
  WITH NO DATA;
CREATE VIEW public.lucky AS SELECT short.id FROM public.short ORDER BY short.score LIMIT 3;
COPY public.film (id, key) FROM stdin;
1	it's; "odd
2	\N
\.
ALTER TABLE ONLY public.film ADD CONSTRAINT film_pkey PRIMARY KEY (id);
CREATE INDEX i ON public.film USING gin (tags);
CREATE TRIGGER t BEFORE UPDATE ON public.film FOR EACH ROW EXECUTE FUNCTION public.f();
CREATE POLICY p ON public.film USING ((id IN ( SELECT 1)));
CREATE PUBLICATION pub FOR TABLE public.film;
ALTER DEFAULT PRIVILEGES FOR ROLE a IN SCHEMA public GRANT SELECT ON TABLES TO b;
GRANT SELECT,INSERT ON TABLE public.film TO b;
REFRESH MATERIALIZED VIEW public.best;
\unrestrict k3y
"""
MYSQL = r"""/*M!999999\- enable the sandbox mode */
-- MariaDB dump 10.19
/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!50503 SET NAMES utf8mb4 */;
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `shop` /*!40100 DEFAULT CHARACTER SET utf8mb4 */ /*!80016 DEFAULT ENCRYPTION='N' */;
USE `shop`;
DROP TABLE IF EXISTS `best`;
/*!50001 DROP VIEW IF EXISTS `best`*/;
/*!50001 CREATE VIEW `best` AS SELECT
 1 AS `id`*/;
/*!50001 CREATE TABLE `lucky` (`id` tinyint NOT NULL) ENGINE=MyISAM */;
CREATE TABLE `film` (
  `id` int unsigned zerofill NOT NULL AUTO_INCREMENT COMMENT 'it\'s; the key', `score` decimal(4,2) DEFAULT NULL,
  `key` set('a','b') CHARACTER SET latin1, `at` geometry NOT NULL /*!80003 SRID 0 */,
  UNIQUE KEY `u` (`id`) USING BTREE, KEY `k` (`score`), FULLTEXT KEY `f` (`key`), SPATIAL KEY `s` (`at`)
) ENGINE=InnoDB AUTO_INCREMENT=3 /*!50100 PARTITION BY RANGE (`id`) (PARTITION p0 VALUES LESS THAN (9) ENGINE = InnoDB) */;
LOCK TABLES `film` WRITE;
/*!40000 ALTER TABLE `film` DISABLE KEYS */;
INSERT INTO `film` VALUES (1,2.00,'/*! it\'s; */',_binary 'x');
UNLOCK TABLES;
DELIMITER ;;
/*!50003 CREATE*/ /*!50017 DEFINER=`me`@`%`*/ /*!50003 TRIGGER `t` AFTER INSERT ON `film` FOR EACH ROW BEGIN
  IF 1 THEN SET @a = 1; ELSE SET @a = 2; END IF;
END */;;
CREATE DEFINER=`me`@`%` PROCEDURE `p`() BEGIN SELECT id FROM film LIMIT 1; END ;;
DELIMITER ;
/*!50001 DROP VIEW IF EXISTS `best`*/;
/*!50001 CREATE ALGORITHM=UNDEFINED */
/*!50013 DEFINER=`me`@`%` SQL SECURITY DEFINER */
/*!50001 VIEW `best` AS select `film`.`id` AS `id`,`film`.`key` AS `key` from `film` order by `film`.`score` desc,`film`.`id` limit 3 */;
/*!50001 DROP TABLE IF EXISTS `lucky`*/;
/*!50001 CREATE ALGORITHM=MERGE */ /*!50001 VIEW `lucky` AS select `id` from `shop`.`film` order by `score` limit 3 */;
/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 DEFINER=CURRENT_USER SQL SECURITY INVOKER */
/*!50001 VIEW `every` AS select `a`.`id` AS `id` from (`film` `a` join `film` `b` on((`a`.`id` = `b`.`id`))) */
/*!50002 WITH CASCADED CHECK OPTION */;
"""
SQL_SERVER = """:setvar Name "shop"
USE [master]
GO
CREATE DATABASE [shop] CONTAINMENT = NONE ON PRIMARY ( NAME = N'shop', FILENAME = N'C:\\data\\' , SIZE = 8192KB )
GO
IF (1 = FULLTEXTSERVICEPROPERTY('IsFullTextInstalled'))
begin
EXEC [shop].[dbo].[sp_fulltext_database] @action = 'enable'
end
GO
ALTER DATABASE [shop] SET ANSI_NULLS OFF
GO
/****** Object:  Table [dbo].[Film] ******/
SET ANSI_NULLS ON
SET QUOTED_IDENTIFIER ON
IF NOT EXISTS (SELECT * FROM sys.objects WHERE object_id = OBJECT_ID(N'[dbo].[Film]'))
BEGIN
CREATE TABLE [dbo].[Film](
	[Id] [int] IDENTITY(1,1) NOT FOR REPLICATION NOT NULL, [Score] [decimal](4, 2) SPARSE NULL, [Long Name] [nvarchar](max) NULL, [Twice] AS ([Score]*(2)) PERSISTED,
 CONSTRAINT [PK_Film] PRIMARY KEY CLUSTERED
(
	[Id] ASC
)WITH (PAD_INDEX = OFF, OPTIMIZE_FOR_SEQUENTIAL_KEY = OFF) ON [PRIMARY]
) ON [PRIMARY] TEXTIMAGE_ON [PRIMARY]
END
GO
SET IDENTITY_INSERT [dbo].[Film] ON
INSERT [dbo].[Film] ([Id], [Score]) VALUES (1, CAST(2.00 AS Decimal(4, 2)))
INSERT [dbo].[Film] ([Id], [Score]) VALUES (2, NULL)
SET IDENTITY_INSERT [dbo].[Film] OFF
GO
CREATE VIEW [dbo].[best] AS SELECT Id FROM dbo.Film
GO
ALTER VIEW [dbo].[best] WITH SCHEMABINDING AS
SELECT TOP (3) [Long Name] FROM dbo.Film WITH (NOLOCK) ORDER BY Score DESC, Id
GO
CREATE OR ALTER VIEW every AS SELECT TOP (100) PERCENT Twice, n = CASE WHEN Id > 1 THEN 1
END FROM dbo.Film ORDER BY Score
GO
IF OBJECT_ID('lucky') IS NULL
EXEC dbo.sp_executesql @statement = N'CREATE VIEW [dbo].[lucky] AS SELECT TOP 3 Id FROM Film WHERE [Long Name] <> ''x'' ORDER BY Score'
GO
CREATE PROCEDURE [dbo].[p] AS BEGIN SET NOCOUNT ON; DELETE FROM x; SELECT TOP 1 * FROM Film; END
GO
ALTER TABLE [dbo].[Film] ADD  CONSTRAINT [DF_Score]  DEFAULT ((0)) FOR [Score]
GO
ALTER TABLE [dbo].[Film]  WITH CHECK ADD  CONSTRAINT [FK] FOREIGN KEY([Id]) REFERENCES [dbo].[X] ([Id])
GO
EXEC sys.sp_addextendedproperty @name=N'MS_Description', @value=N'x' , @level0type=N'SCHEMA'
GO
PRINT N'done'
GO
"""
ORACLE = """SET DEFINE OFF
SET SERVEROUTPUT ON SIZE 1000
WHENEVER SQLERROR EXIT SQL.SQLCODE
REM it's a remark
PROMPT Creating the table's rows
  CREATE TABLE "HR"."FILM"
   (	"ID" NUMBER(*,0) GENERATED BY DEFAULT ON NULL AS IDENTITY MINVALUE 1 NOCACHE NOORDER NOT NULL ENABLE, "SCORE" NUMBER(4,2), "NAME" VARCHAR2(20 BYTE) COLLATE "USING_NLS_COMP"
   ) SEGMENT CREATION IMMEDIATE PCTFREE 10 NOCOMPRESS LOGGING STORAGE(INITIAL 65536 BUFFER_POOL DEFAULT) TABLESPACE "USERS" ;
  ALTER TABLE "HR"."FILM" ADD CONSTRAINT "PK" PRIMARY KEY ("ID") USING INDEX PCTFREE 10 TABLESPACE "USERS"  ENABLE;
  ALTER TABLE "HR"."FILM" MODIFY ("NAME" CONSTRAINT "NN" NOT NULL ENABLE);
  CREATE OR REPLACE EDITIONABLE PACKAGE BODY "HR"."P" AS
  PROCEDURE x IS BEGIN DELETE FROM y; END;
  END;
/
SHOW ERRORS
BEGIN
  EXECUTE IMMEDIATE 'DROP TABLE old';
EXCEPTION WHEN OTHERS THEN NULL;
END;
/
  CREATE OR REPLACE FORCE EDITIONABLE VIEW "HR"."EVERY" ("ID", "N") DEFAULT COLLATION "USING_NLS_COMP" AS
  SELECT id, NVL(score, (SELECT MAX(1) FROM dual)) / 2 FROM film
WITH READ ONLY;
CREATE MATERIALIZED VIEW best TABLESPACE users BUILD IMMEDIATE REFRESH COMPLETE ON DEMAND AS
SELECT name FROM film ORDER BY score DESC, id FETCH FIRST 3 ROWS ONLY
/
CREATE VIEW lucky AS SELECT id FROM film WHERE ROWNUM <= 3;
CREATE PUBLIC SYNONYM f FOR hr.film;
COMMENT ON COLUMN "HR"."FILM"."ID" IS 'key';
COMMIT;
EXIT
"""


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("named", [True, False])
@pytest.mark.parametrize(
    ("dialect", "text"),
    [("postgres", POSTGRES), ("mysql", MYSQL), ("tsql", SQL_SERVER), ("oracle", ORACLE)],
    ids=["postgres", "mysql", "tsql", "oracle"],
)
def test_a_dump(dialect: str, text: str, named: bool) -> None:
    report = check_sql(text, "dump.sql", dialect * named)
    found = sorted((one.name.split(".")[-1], worst(one)) for one in report.verdicts)
    assert found == [("best", "top-n"), ("every", ""), ("lucky", "tie")]
    assert not report.assumed
    (lucky,) = (one for one in report.verdicts if "lucky" in one.name)
    assert "lucky" in text.split("\n")[lucky.reasons[0].span.line - 1]


T = "CREATE TABLE t (id INT PRIMARY KEY, a INT, CONSTRAINT u UNIQUE (a), b INT);"
ALL, ONE = "AS SELECT id FROM t;", "AS SELECT id FROM t LIMIT 1;"
BY_A, BY_ID = (f"CREATE VIEW v AS SELECT * FROM t ORDER BY {one} LIMIT 1;" for one in ("a", "id"))
MIGRATIONS = [
    (f"CREATE VIEW v {ONE} CREATE OR REPLACE VIEW v {ALL}", {"v": ""}),
    (f"CREATE VIEW v {ALL} CREATE VIEW w AS SELECT * FROM v; CREATE OR REPLACE VIEW v {ONE}", {"v": "tie", "w": "tie"}),
    (f"CREATE VIEW v {ONE} DROP VIEW v; CREATE VIEW v {ALL}", {"v": ""}),
    (f"CREATE VIEW v {ONE} CREATE VIEW IF NOT EXISTS v {ALL}", {"v": "tie"}),
    (f"CREATE VIEW v {ONE} CREATE VIEW v {ALL}", {"v at line 1": "tie", "v": ""}),
    (f"CREATE VIEW v {ONE} CREATE VIEW w AS SELECT * FROM v; CREATE VIEW x {ALL} DROP VIEW v CASCADE", {"x": ""}),
    (f"CREATE VIEW v {ONE} INSERT INTO s SELECT * FROM v; CREATE OR REPLACE VIEW v {ALL}", {"v at line 1": "tie", "s": "latch", "v": ""}),
    (f"CREATE VIEW v {ONE} ALTER VIEW v RENAME TO w; CREATE VIEW x AS SELECT * FROM w", {"w": "tie", "x": "tie"}),
    (f"{BY_ID} ALTER TABLE t RENAME TO s", {"v": "top-n"}),
    (f"ALTER TABLE t DROP CONSTRAINT u; {BY_A}", {"v": "tie"}),
    (f"ALTER TABLE t DROP CONSTRAINT u; {BY_ID}", {"v": "top-n"}),
    (f"ALTER TABLE t DROP CONSTRAINT t_b_fkey; {BY_ID}", {"v": "top-n"}),
    (f"ALTER TABLE t DROP CONSTRAINT t_pkey; {BY_ID}", {"v": "tie"}),
    (f"ALTER TABLE t DROP PRIMARY KEY; {BY_ID}", {"v": "tie"}),
    (f"ALTER TABLE t DROP COLUMN a, ADD a INT; {BY_A}", {"v": "tie"}),
    (f"ALTER TABLE t DROP COLUMN a; ALTER TABLE t RENAME COLUMN id TO a; {BY_A}", {"v": "top-n"}),
    (f"{BY_A} ALTER TABLE t RENAME COLUMN a TO c", {"v": "top-n"}),
    (f"DROP INDEX u; CREATE UNIQUE INDEX i ON t (a) WHERE b > 0; {BY_A}", {"v": "tie"}),
    (f"DROP INDEX u; CREATE UNIQUE INDEX i ON t ((a + b)); {BY_A}", {"v": "tie"}),
    (f"DROP INDEX u; CREATE UNIQUE INDEX i ON t (abs(a) DESC); {BY_A}", {"v": "top-n"}),
    ("CREATE VIEW v AS VALUES (1), (2); CREATE RULE r AS ON INSERT TO t DO (DELETE FROM t; SELECT 1)", {"v": ""}),
    ('CREATE TABLE v (n INT);\nCREATE RULE "_RETURN" AS\n ON SELECT TO v DO INSTEAD SELECT count(*) FROM t', {"v": "aggregate"}),
    ("INSERT INTO t VALUES (1, 1, 1); INSERT INTO t VALUES (2, 2, 2); INSERT INTO t VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET b = excluded.b", {"t": "overwrite"}),
    (f"CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; DELETE FROM t; END; CREATE VIEW v {ALL}", {"v": ""}),
    (f"\n-- +goose Up\nCREATE VIEW v {ONE}\n-- +goose Down\nDROP VIEW v;", {"v": "tie"}),
]  # fmt: skip


@pytest.mark.parametrize(("text", "verdicts"), MIGRATIONS)
def test_a_migration(text: str, verdicts: dict[str, str]) -> None:
    assert {one.name: worst(one) for one in check_sql(T + text).verdicts} == verdicts


def test_migrations_in_files(tmp_path: Path) -> None:
    files = {
        "V1__tables.SQL": T,
        "V2__view.sql": f"CREATE VIEW v {ALL}",
        "V9__column.sql": "ALTER TABLE t ADD COLUMN c INT;",
        "V10__again.sql": "CREATE OR REPLACE VIEW v AS SELECT sum(c) FROM t;",
        "U10__again.sql": "DROP VIEW v;",
        "z.up.sql": f"CREATE VIEW w {ALL}",
        "z.down.sql": "DROP VIEW v;",
    }
    found = judged(write(tmp_path, files))
    assert {name: worst(one) for name, one in found.items()} == {"v": "aggregate", "w": ""}


def test_a_replaced_view_also_runs_as_its_last_definition() -> None:
    text = f"{T} CREATE VIEW v {ALL} CREATE VIEW w AS SELECT * FROM v; CREATE OR REPLACE VIEW v AS SELECT a FROM t"
    outputs = [one for one in read_sql(text).program.collections if one.kind == "output"]
    assert [(one.name, one.columns[0].name) for one in outputs] == [("v", "a"), ("w", "a")]


@pytest.mark.parametrize(
    ("dialect", "text"),
    [
        ("postgres", "\\i views.sql\n"),
        ("postgres", "CREATE VIEW v AS SELEC 1 AS function"),
        ("postgres", "SET a = 1\nCREATE VIEW v AS SELECT 1"),
        ("postgres", "CREATE TABLE a (x INT)\nCREATE VIEW v AS SELECT 1"),
        ("mysql", "CREATE ALGORITHM=MERGE VIEW v AS SELECT FROM WHERE"),
        ("oracle", "BEGIN EXECUTE IMMEDIATE 'CREATE VIEW v AS SELECT 1 FROM dual'; END;\n/"),
        ("oracle", "CREATE VIEW v AS SELECT a.x FROM a, b WHERE a.x = b.x(+)"),
    ],
)
def test_no_view_is_passed_over(dialect: str, text: str) -> None:
    assert check_sql(text, "", dialect).status == 2


@pytest.mark.parametrize("text", ["", "-- soon\n", T, f"CREATE VIEW v {ALL} DROP VIEW v"])
def test_checking_nothing_is_no_success(text: str, tmp_path: Path, capsys) -> None:
    assert run(["check", str(write(tmp_path, {"a.sql": text}) / "a.sql")]) == 3
    assert "nothing was checked" in capsys.readouterr().out


@pytest.mark.parametrize("text", ["", f"{T}\nCOPY t FROM stdin;\n1\t2\t3\n\\.\n"])
def test_running_neither_nothing_nor_without_the_rows_of_a_dump(text: str) -> None:
    with pytest.raises(ProgramError, match="no table, view or query|COPY T cannot"):
        read_sql(text)


@pytest.mark.slow
@pytest.mark.parametrize("texts", [80, pytest.param(3_000, marks=pytest.mark.campaign)])
def test_a_damaged_script_gets_a_report(texts: int) -> None:
    statuses = {check_sql(damaged(Random(seed))).status for seed in range(texts)}
    assert statuses == {0, 1, 2, 3}


def damaged(random: Random) -> str:
    """Return a piece of a dump or a migration, in which some words are missing or out of place."""
    migrations = [T + text for text, _ in MIGRATIONS]
    lines = random.choice([POSTGRES, MYSQL, SQL_SERVER, ORACLE, *random.sample(migrations, 4)])
    start = random.randrange(lines.count("\n") + 1)
    words = re.findall(r"\w+|\W", "\n".join(lines.split("\n")[start : start + 6])) or [""]
    for _ in range(random.randint(1, 3)):
        place = random.randrange(len(words))
        words[place : place + random.randrange(4)] = [random.choice([";", " ", *words])]
    return "".join(words)
