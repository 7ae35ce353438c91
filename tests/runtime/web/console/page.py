"""Drives the console in a browser."""

from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.support.ui import Select, WebDriverWait


class Page:
    def __init__(self, browser, url):
        self.browser = browser
        browser.get_log("browser")
        browser.get(url)

    def texts(self, selector):
        script = "return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)"
        return self.browser.execute_script(script, selector)

    def rows(self):
        script = "return [...document.querySelectorAll('tbody tr')].map(r => [...r.cells])"
        return self.browser.execute_script(f"{script}.map(r => r.map(c => c.textContent))")

    def until(self, holds):
        waiting = WebDriverWait(self.browser, 60, 0.1, [StaleElementReferenceException])
        return waiting.until(lambda _: holds())

    def says(self, selector, text):
        self.until(lambda: any(text in one for one in self.texts(selector)))

    def find(self, selector):
        return self.until(lambda: self.browser.find_element("css selector", selector))

    def follow(self, link):
        self.until(lambda: self.browser.find_element("partial link text", link).click() or True)

    def call(self, name, caller=None, /, **arguments):
        self.follow("Operations")
        self.follow(name)
        self.says("form button", f"Call {name}")
        if caller is not None:
            self.find("[data-caller]").clear()
            self.find("[data-caller]").send_keys(caller)
        for argument, text in arguments.items():
            field = self.find(f"[data-argument={argument}]")
            if field.tag_name == "select":
                Select(field).select_by_value(text)
            else:
                field.send_keys(text)
        self.find("form button").click()
        output = self.find("output")
        self.until(lambda: output.text[:3].isdigit())
        return output.text
